package target

// Range is the byte range [Off, Off+Len) of a device or a file.
type Range struct{ Off, Len int64 }

// End returns the offset of the first byte after the range.
func (r Range) End() int64 { return r.Off + r.Len }
