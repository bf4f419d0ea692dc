package api

import (
	"time"

	"github.com/weirstor/weir/target/shell"
)

// FileSearch is the history of a path in the recovery points of a volume.
type FileSearch struct {
	Volume   string        `json:"volume"`
	Path     string        `json:"path"`
	Points   int           `json:"points" doc:"the number of stored points that were read"`
	Versions []FileVersion `json:"versions" doc:"in the stored points, newest first"`
	Found    *FoundVersion `json:"found,omitempty" doc:"the last good version; absent if the path has not been deleted, truncated or changed"`
	Latest   *FoundVersion `json:"latest,omitempty" doc:"if further changes have followed that of found in quick succession: the version before the last of them"`
	Notes    []string      `json:"notes" doc:"the limits of the search, and warnings, as sentences"`
}

// FileVersion is a run of stored points in which a path has the same content.
type FileVersion struct {
	File  *PointFile `json:"file,omitempty" doc:"as it is in the last of the points; absent: the path does not exist in them"`
	From  time.Time  `json:"from" doc:"the time of the first of the points"`
	Until time.Time  `json:"until" doc:"the time of the last of the points"`
	Point Point      `json:"point" doc:"the last of the points"`

	Former *FormerGroup `json:"former_group,omitempty" doc:"absent if that point belongs to the searched group"`
}

// FormerGroup is another group to which a volume has belonged.
type FormerGroup struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Volume string `json:"volume" doc:"the volume's name in that group"`
}

// FoundVersion is the version of a path before a deletion, truncation or change. An empty version
// counts only if the path has never had content.
type FoundVersion struct {
	Change   string    `json:"change" enum:"deleted,truncated,changed" doc:"what happened to this version"`
	File     PointFile `json:"file"`
	Snapshot Snapshot  `json:"snapshot" doc:"the stored point that has this version; one from the journal is kept for a day"`
	Time     time.Time `json:"time" doc:"in the last second before the change; as a time in a request, it selects that point"`
	By       time.Time `json:"by" doc:"the time of the first point that is known to have the change"`
	At       string    `json:"at" doc:"the POINT of VOLUME@POINT that selects that point"`
	Command  string    `json:"command" doc:"the command that gets this version"`

	Earlier string       `json:"earlier_command" doc:"the command that searches further back"`
	Former  *FormerGroup `json:"former_group,omitempty" doc:"absent if the point belongs to the searched group"`
}

// The values of FoundVersion.Change.
const (
	VersionDeleted   = "deleted"
	VersionTruncated = "truncated"
	VersionChanged   = "changed"
)

// GetCommand returns the command that gets the version. volume is the name of the volume or machine
// on the command line.
func (f FoundVersion) GetCommand(volume string) string {
	if f.Former != nil {
		volume = f.Former.Name + "/" + f.Former.Volume
	}
	return shell.Join("weir", "snapshot", "get", volume+"@"+f.At, f.File.Path)
}

// SetCommands sets the commands of the found versions. volume is as for GetCommand.
func (s FileSearch) SetCommands(volume string) {
	for _, f := range []*FoundVersion{s.Found, s.Latest} {
		if f == nil {
			continue
		}

		before := f.At
		if _, _, isPoint := ParseExactLabel(before); isPoint {
			before = f.Time.Format(time.RFC3339Nano)
		}
		f.Command = f.GetCommand(volume)
		f.Earlier = shell.Join("weir", "snapshot", "find", volume, f.File.Path, "--before", before)
	}
}
