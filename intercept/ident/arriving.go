package ident

import "strings"

// ArrivingPrefix begins the name of the copy that a volume has in the group that it moves to. No volume's own name has a slash.
const ArrivingPrefix = "arriving/"

// Arriving reports whether a volume of that name is such a copy. Points carry it, so that the provider has the content in time, but it is
// no volume of the group: nothing lists, serves or restores it.
func Arriving(name string) bool { return strings.HasPrefix(name, ArrivingPrefix) }
