package layout

import "cmp"

// Unreadable describes content that was recognized on a volume but whose files cannot be read.
type Unreadable struct {
	Kind  string // "fat", "btrfs", "swap", "luks", …
	Label string // location, as in Found.Label
	Why   string // reason for the user; "" if this kind is never read
}

// MayBeRoot reports whether the content could hold a machine's root file system.
func (u Unreadable) MayBeRoot() bool {
	return u.Kind != "fat" && u.Kind != "exfat" && u.Kind != "swap" && u.Kind != "iso9660"
}

const unsupportedReason = "it is larger than its partition or device, is damaged, or has unknown features"

// signature is a magic string at a fixed offset that identifies the content of a device.
type signature struct {
	off              int64
	magic, kind, why string
}

func (s signature) on(l *layer) (bool, error) {
	b := make([]byte, len(s.magic))
	if s.off+int64(len(b)) > l.size() {
		return false, nil
	}
	err := l.ReadAt(b, s.off)
	return string(b) == s.magic, err
}

// signatures identify the content of a device that cannot be opened. The first match wins.
var signatures = []signature{
	{0, "LUKS\xba\xbe", "luks", ""},
	{3, "-FVE-FS-", "bitlocker", ""},
	{3, "EXFAT   ", "exfat", ""},
	{3, "ReFS\x00\x00\x00\x00", "refs", ""},
	{54, "FAT12   ", "fat", ""},
	{54, "FAT16   ", "fat", ""},
	{82, "FAT32   ", "fat", ""},
	{64<<10 + 64, "_BHRfS_M", "btrfs", ""},
	{4<<10 - 10, "SWAPSPACE2", "swap", ""}, // at the end of the first page
	{64<<10 - 10, "SWAPSPACE2", "swap", ""},
	{32<<10 + 1, "CD001", "iso9660", ""},
	{0, "XFSB", "xfs", unsupportedReason},
	{3, "NTFS    ", "ntfs", unsupportedReason},
	{1024 + 0x38, "\x53\xef\x01\x00", "ext4", unsupportedReason}, // magic and usual state: two bytes often match by chance
	{4096, "\xfc\x4e\x2b\xa9", "md", "it is not a whole member of a mirror"},
	{0, "\xfc\x4e\x2b\xa9", "md", "it is not a whole member of a mirror"},
}

// identify identifies, by its signature, the content of a device that cannot be opened.
func (l *Layout) identify(on *layer, label string) error {
	if !l.listUnread {
		return nil
	}

	for _, s := range signatures {
		is, err := s.on(on)
		if err != nil {
			return wrap(err, "signature", label)
		}
		if is {
			if s.why != "" { // A kind that is never read needs no other reason.
				s.why = cmp.Or(on.doubt, s.why)
			}
			l.addUnreadable(Unreadable{s.kind, label, s.why})
			break
		}
	}

	return nil
}

func (l *Layout) addUnreadable(u Unreadable) {
	if l.listUnread && len(l.Unread) < maxLayers {
		l.Unread, l.names = append(l.Unread, u), append(l.names, u.Kind+unreadMark)
	}
}
