package origin

import (
	"context"
	"path"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// linksMax is how many symbolic links one path may lead through, as in Linux.
const linksMax = 40

// follow returns where a path leads through the symbolic links in it, as /lib to /usr/lib. They lead to the machine's own files, or, on a
// file system whose location is not known, to those of that one. Only links that fit in their inode are followed.
func (f *Files) follow(ctx context.Context, p string) (string, error) {
	label, rest := "", p
	if !path.IsAbs(p) {
		end := strings.Index(p, ":/")
		if end < 0 {
			return p, nil
		}
		label, rest = p[:end+1], p[end+1:]
	}
	at := "/"
	for links := 0; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		next, err := f.at(ctx, label+path.Join(at, name))
		switch {
		case err != nil || next == nil || links > linksMax:
			return p, err
		case next.Inode.Type != fs.Symlink || len(next.Inode.Inline) == 0 || unreadable(next.Inode) != "":
			at = path.Join(at, name)
			continue
		case next.Inode.Inline[0] == '/':
			at = "/"
		}
		rest = string(next.Inode.Inline) + "/" + rest
		links++
	}
	return label + at, nil
}
