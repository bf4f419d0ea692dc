package ident

import "strings"

// IncomingPrefix is the name prefix of a volume's temporary copy in the group to which the volume
// is being moved. Ordinary volume names never contain a slash.
const IncomingPrefix = "arriving/"

// IsIncoming reports whether name denotes the temporary copy of a volume that is being moved.
// Recovery points include the copy, so that the provider has the content in time. It is not yet a
// volume of the group, so it is never listed, served or restored.
func IsIncoming(name string) bool { return strings.HasPrefix(name, IncomingPrefix) }
