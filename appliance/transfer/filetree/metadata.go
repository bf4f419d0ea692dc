package filetree

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/classify/fs"
)

// metadataWriter restores the metadata of files. A failure does not stop the restore, because an
// ordinary user cannot set owners, and not every file system has modes or extended attributes.
type metadataWriter struct{ failures []metadataFailure }

// metadataFailure counts the files for which one kind of metadata could not be set.
type metadataFailure struct {
	what  string
	files int
	first string
	err   error
}

// apply sets the metadata of the open file f, which may be an O_PATH descriptor. name is used in
// warnings.
//
// The order matters: a change of owner clears the setuid bit and file capabilities, and an ACL or a
// mode can remove the write permission that setting an attribute needs.
func (m *metadataWriter) apply(f *os.File, e *Entry, name string) {
	self := "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) // names the file itself, even a symbolic link
	mode := e.Mode
	if err := unix.Fchownat(int(f.Fd()), "", int(e.UID), int(e.GID), unix.AT_EMPTY_PATH); err != nil {
		m.note("owner", name, err)
		mode &^= unix.S_ISUID | unix.S_ISGID // the program would run with the rights of the wrong user
	}

	var failed error
	for _, aclPass := range []bool{false, true} {
		for _, a := range e.Xattrs {
			if aclPass != (a.Name == fs.AccessACL) {
				continue
			}
			if err := unix.Setxattr(self, a.Name, a.Value, 0); err != nil {
				failed = cmp.Or(failed, fmt.Errorf("%q: %w", a.Name, err))
				if aclPass {
					mode &^= unix.S_IRWXG // with an ACL, these bits are its mask, which can exceed the rights of the group
				}
			}
		}
	}

	m.note("extended attributes", name, failed)
	if e.Type != Symlink {
		m.note("mode", name, unix.Chmod(self, mode))
	}

	m.note("times", name, unix.UtimesNano(self, []unix.Timespec{timespec(e.Accessed), timespec(e.Modified)}))
}

func timespec(t time.Time) unix.Timespec {
	ts, err := unix.TimeToTimespec(t)
	if t.IsZero() || err != nil {
		return unix.Timespec{Nsec: unix.UTIME_OMIT}
	}
	return ts
}

func removeACLs(f *os.File) {
	for _, name := range []string{fs.AccessACL, fs.DefaultACL} {
		_ = unix.Fremovexattr(int(f.Fd()), name) // fails if there is none, or if the file system has no ACLs
	}
}

func (m *metadataWriter) note(what, name string, err error) {
	if err == nil {
		return
	}
	if i := slices.IndexFunc(m.failures, func(f metadataFailure) bool { return f.what == what }); i >= 0 {
		m.failures[i].files++
		return
	}
	m.failures = append(m.failures, metadataFailure{what, 1, name, err})
}

func (m *metadataWriter) warnings() (lines []string) {
	for _, f := range m.failures {
		files := strconv.Quote(f.first)
		if f.files > 1 {
			files += fmt.Sprintf(" and %d more", f.files-1)
		}
		lines = append(lines, fmt.Sprintf("could not restore the %s of %s: %v", f.what, files, f.err))
	}
	return lines
}
