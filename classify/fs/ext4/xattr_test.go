package ext4

import "testing"

// FuzzXattrs reads arbitrary bytes as attribute entries and as an ACL.
func FuzzXattrs(f *testing.F) {
	f.Add([]byte("\x01\x01\x18\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00k\x00\x00\x00\x00\x00\x00\x00v"))
	f.Add([]byte("\x01\x00\x00\x00\x01\x00\x06\x00\x02\x00\x04\x00\xd2\x04\x00\x00"))

	f.Fuzz(func(t *testing.T, b []byte) {
		entries, _ := xattrEntries(b, 0)
		for _, e := range entries {
			if e.inode == 0 && int64(len(e.value)) != e.size {
				t.Errorf("%q has %d bytes, want %d", e.name, len(e.value), e.size)
			}
		}
		if acl, err := convertACL(b); err == nil && len(acl)%8 != 4 {
			t.Errorf("an ACL has %d bytes", len(acl))
		}
	})
}
