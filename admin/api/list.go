package api

import (
	"fmt"
	"strings"
)

// The responses of calls that return a list. They are objects so that paging fields can be added.
type (
	VolumeList struct {
		Items []Volume `json:"items"`
	}
	GroupList struct {
		Items []Group `json:"items"`
	}
	SnapshotList struct {
		Items []Snapshot `json:"items"`
		Next  string     `json:"next,omitempty" doc:"cursor of the next page; absent on the last one"`
	}
	DiskList struct {
		Items []Disk `json:"items"`
	}
	SessionList struct {
		Items []Session `json:"items"`
		Next  string    `json:"next,omitempty" doc:"cursor of the next page; absent on the last one"`
	}
	EventList struct {
		Items []Event `json:"items"`
		Next  string  `json:"next,omitempty" doc:"cursor of the next page; absent on the last one"`
	}
)

// ShortList joins at most the given number of names for a message, and counts the rest.
func ShortList(names []string, most int) string {
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
