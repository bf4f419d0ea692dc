package api

// CandidateState says whether a DiskCandidate can be chosen.
type CandidateState string

// The values of CandidateState.
const (
	CandidateDirectory CandidateState = "directory"
	CandidateBlank     CandidateState = "blank"
	CandidateHasData   CandidateState = "has_data"
	CandidateInUse     CandidateState = "in_use"
	CandidateNoSerial  CandidateState = "no_serial"
)

// Text describes the state in a few words.
func (s CandidateState) Text() string {
	switch s {
	case CandidateHasData:
		return "has data"
	case CandidateInUse:
		return "in use"
	case CandidateNoSerial:
		return "needs a serial number"
	}
	return string(s)
}

// Usable reports whether a candidate in this state can be chosen.
func (s CandidateState) Usable() bool {
	return s == CandidateDirectory || s == CandidateBlank || s == CandidateHasData
}

// DiskCandidate is a disk or a directory that a provider node offers for standby disks.
type DiskCandidate struct {
	ID    string         `json:"id" doc:"NODE:PLACE"`
	Node  string         `json:"node"`
	Place string         `json:"place" doc:"a directory, or a disk's name in /dev/disk/by-id, which survives restarts and reordering"`
	State CandidateState `json:"state" enum:"directory,blank,has_data,in_use,no_serial" doc:"has_data needs erase; in_use and no_serial cannot be chosen"`
	Size  int64          `json:"size" doc:"bytes of a disk, or available in a directory"`
}

// DiskCandidateList has the candidates of all nodes that answer.
type DiskCandidateList struct {
	Items []DiskCandidate `json:"items"`
}

// DiskChoice is the request to use a DiskCandidate for a standby disk. In a directory, a new file
// is created.
type DiskChoice struct {
	Candidate string `json:"candidate" doc:"its id; or the absolute path of a new raw file, if the cluster has one node"`
	Erase     bool   `json:"erase,omitempty" doc:"confirms that the data on the disk is overwritten"`
}
