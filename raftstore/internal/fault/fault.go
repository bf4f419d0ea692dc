package fault

// Step is a position in an operation at which tests make a node fail.
type Step string

// The steps of a commit, and those of the calls to the bucket.
const (
	Received  Step = "commit received"
	Stored    Step = "forwarded pack stored"
	Put       Step = "packs put"
	Counted   Step = "acknowledgements counted"
	Proposed  Step = "commit proposed"
	Committed Step = "committed, not answered"

	BeforeKeyUpload      Step = "data key to be stored"
	AfterKeyUpload       Step = "data key stored"
	BeforeObjectUpload   Step = "object to be stored"
	AfterObjectUpload    Step = "object stored"
	ObjectRegistered     Step = "object agreed on"
	BeforeManifestUpload Step = "past to be stored"
	AfterManifestUpload  Step = "part of a past stored"
	BeforeObjectDelete   Step = "object to be deleted"
	AfterObjectDelete    Step = "object deleted"
)

// Hook is called at each Step. If it returns an error, the operation fails there.
type Hook func(Step) error

// None is the Hook of a production node. It never fails.
func None(Step) error { return nil }
