package origin

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// fstabMax is the size of the largest fstab or mount unit that is read, in bytes.
const fstabMax = 1 << 20

// fstabEntry is one line of an fstab, or a mount unit of systemd.
type fstabEntry struct{ device, dir, kind, options string }

func (e fstabEntry) has(option string) bool {
	return slices.Contains(strings.Split(e.options, ","), option)
}

func (e fstabEntry) binds() bool { return e.has("bind") || e.has("rbind") }

// optional reports whether the machine may run without this mount.
func (e fstabEntry) optional() bool { return e.has("noauto") && !e.has("x-systemd.automount") }

// holdsData reports whether a copy of the machine's files is incomplete without this mount.
func (e fstabEntry) holdsData() bool {
	kind, _, _ := strings.Cut(e.kind, ",")
	return !slices.Contains(strings.Fields("proc sysfs devpts devtmpfs tmpfs ramfs hugetlbfs mqueue cgroup cgroup2 debugfs tracefs bpf binfmt_misc efivarfs "+
		"configfs securityfs iso9660 udf squashfs"), kind)
}

// rootDevice returns the device that an fstab mounts at "/", or "".
func rootDevice(table []fstabEntry) string {
	if i := slices.IndexFunc(table, func(e fstabEntry) bool { return e.dir == "/" }); i >= 0 {
		return table[i].device
	}
	return ""
}

// readFstab parses /etc/fstab. It returns no entries if the file is missing or unreadable.
func readFstab(ctx context.Context, s layout.Found) ([]fstabEntry, error) {
	ino, err := lookUp(ctx, s, "/etc/fstab")
	if err != nil {
		return nil, err
	}
	text, err := readText(s, ino)
	return parseFstab(text), err
}

// readText returns the content of a small file, or "" if ino is not such a file.
func readText(s layout.Found, ino *fs.Inode) (string, error) {
	if ino == nil || ino.Type != fs.File || ino.Size > fstabMax || unreadable(ino) != "" {
		return "", nil
	}
	text := make([]byte, ino.Size)
	if err := newContent(ino, s.View).ReadAt(text, 0); err != nil {
		return "", err
	}
	return string(text), nil
}

func parseFstab(text string) (table []fstabEntry) {
	for line := range strings.Lines(text) {
		words := append(strings.Fields(line), "")
		if len(words) > 3 && !strings.HasPrefix(words[0], "#") && path.IsAbs(words[1]) && words[2] != "swap" {
			table = append(table, fstabEntry{unescape(words[0]), path.Clean(unescape(words[1])), words[2], words[3]})
		}
	}
	return table
}

// parseMountUnit parses a file in the form of systemd.mount(5). The entry is optional, because the
// unit need not be enabled.
func parseMountUnit(text string) []fstabEntry {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, "=")
		values[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	if !path.IsAbs(values["Where"]) {
		return nil
	}
	return []fstabEntry{{values["What"], path.Clean(values["Where"]), values["Type"], values["Options"] + ",noauto"}}
}

var octal = regexp.MustCompile(`\\[0-7]{3}`)

// unescape decodes the octal escapes in an fstab field, such as \040 for a space.
func unescape(s string) string {
	return octal.ReplaceAllStringFunc(s, func(o string) string {
		n, _ := strconv.ParseUint(o[1:], 8, 16)
		return string([]byte{byte(n)})
	})
}
