package origin

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// linksMax limits the symbolic links that are followed in one path, as in Linux.
const linksMax = 40

// follow resolves the symbolic links in a path, such as /lib to /usr/lib. Targets are resolved in
// the machine's directory tree or, if the mount point of the link's file system is unknown, within
// that file system.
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
		case errors.As(err, new(*MountError)) && rest != "": // The path may continue into a mount that is known.
			at = path.Join(at, name)
			continue
		case err != nil || next == nil || links > linksMax:
			return p, err
		case next.Inode.Type != fs.Symlink:
			at = path.Join(at, name)
			continue
		}

		target, err := next.Readlink()
		switch {
		case errors.Is(err, ErrUnreadable):
			return p, nil
		case err != nil:
			return p, err
		case path.IsAbs(target):
			at = "/"
		}

		rest = target + "/" + rest
		links++
	}

	return label + at, nil
}
