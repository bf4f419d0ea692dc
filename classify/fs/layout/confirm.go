package layout

import "github.com/weirstor/weir/classify/fs"

// unconfirmed explains why the file system may not be stored the way its first sectors suggest. It
// returns "" if the layout is confirmed. Without that confirmation, its block numbers may point
// into another volume, so it must be neither trimmed nor read.
func (s Found) unconfirmed() (string, error) {
	if why, err := s.checkConflicts(); why != "" || err != nil {
		return why, err
	}
	return s.misplaced()
}

// checkConflicts checks the partition table and looks for other claims to the file system's device.
func (s Found) checkConflicts() (string, error) {
	if s.on.doubt != "" {
		return s.on.doubt, nil
	}
	if other, err := s.overlaid(); other != "" || err != nil {
		return "its device also has the signature of " + other, err
	}
	if member, mirror, err := trailingMD(s.on, s.Size()); member && !mirror || err != nil {
		return "it is on a member of an MD array that is not a complete mirror", err
	}
	return "", nil
}

// misplaced checks the file system's own size against the position of its last backup superblock.
func (s Found) misplaced() (string, error) {
	if found, err := s.BackupInPlace(); !found || err != nil {
		return "its backup superblock or boot sector is not where its size says, so it may be damaged or stored in several pieces", err
	}
	return "", nil
}

// overlaid names another format whose signature is on the same device. Not every program wipes the
// superblock of the previous content.
func (s Found) overlaid() (string, error) {
	for _, sig := range signatures {
		if is, err := sig.on(s.on); is && sig.kind != s.Kind() || err != nil {
			return sig.kind, err
		}
	}

	other := &Layout{add: func(int64, int64, fs.Region) {}}
	for _, into := range []func(*layer, string, int) (bool, error){other.physical, other.partitions} {
		if found, err := into(s.on, "", maxDepth); found || err != nil {
			return other.Name(), err
		}
	}

	return "", nil
}
