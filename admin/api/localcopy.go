package api

// The values of the LocalCopy fields.
const (
	LocalCopyAuto      = "auto" // only in requests
	LocalCopyFull      = "full"
	LocalCopyNone      = "none"
	LocalCopyRefilling = "refilling" // only in replies: the copy is being read from the machine
)
