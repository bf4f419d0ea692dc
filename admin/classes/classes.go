package classes

import (
	_ "embed"
	"slices"
	"strings"
)

// Class is a class of changes.
type Class struct {
	ID     string `json:"id"` // as in the API
	Name   string `json:"name"`
	SentAs string `json:"-"` // completes "sent as"
}

// Zero is the ID of the class that includes discards. A host can discard terabytes at once, so
// totals leave this class out.
const Zero = "ZeroBlock"

// All lists the classes in the order in which they are shown.
var All = [...]Class{
	{"MetadataOnly", "Metadata", "the changed fields"},
	{"SmallData", "Small changes", "the difference"},
	{"MediumData", "Medium changes", "the changed run"},
	{"LargeData", "Large changes", "whole blocks or copies"},
	{Zero, "Zero or unchanged", "a short notice"},
}

// Index returns the position of a class in All, or -1.
func Index(id string) int {
	return slices.IndexFunc(All[:], func(c Class) bool { return c.ID == id })
}

// Name returns the name of a class, or else the ID itself.
func Name(id string) string {
	if i := Index(id); i >= 0 {
		return All[i].Name
	}
	return id
}

// Stylesheet defines the colours of the classes.
//
//go:embed colors.css
var Stylesheet string

// Color returns the colour of the class on a light background, as #RRGGBB.
func (c Class) Color() string {
	_, rest, _ := strings.Cut(Stylesheet, "--class-"+c.ID+": ")
	color, _, _ := strings.Cut(rest, ";")
	return color
}
