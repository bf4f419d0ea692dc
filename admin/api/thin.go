package api

// ThinRequest asks to delete all but one of a group's recovery points of each day, even if the
// minimum retention has locked them.
type ThinRequest struct {
	Days   uint32 `json:"days,omitempty" doc:"keep a point of only this many days that have points; absent: of every day"`
	DryRun bool   `json:"dry_run,omitempty" doc:"change nothing: only show what would be deleted"`
}

// Thinned is the result of a ThinRequest.
type Thinned struct {
	Group    string     `json:"group"`
	Deleted  int        `json:"deleted" doc:"the number of points that were deleted, or would be"`
	Unlocked int        `json:"unlocked" doc:"how many of them the minimum retention had locked"`
	Kept     []Snapshot `json:"kept" doc:"the readable points that stay, oldest first; at most the newest 1000"`
	OwnLock  int        `json:"own_lock,omitempty" doc:"the number of points that stay because the group has a lock of its own"`
	InUse    int        `json:"in_use,omitempty" doc:"the number of points that stayed because they are in use; a dry run counts them as deleted"`

	JournalRemoved JournalPart `json:"journal_removed,omitzero" doc:"the part of the journal that was removed, or would be"`
}
