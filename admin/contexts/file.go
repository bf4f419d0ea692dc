package contexts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/shell"
)

// fileBytesMax bounds the file.
const fileBytesMax = 1 << 20

// Path returns the path of the file: weir/contexts.yaml in the user's configuration directory
// (XDG_CONFIG_HOME or ~/.config).
func Path() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("the directory of the contexts file: %w", err)
	}
	return filepath.Join(dir, "weir", "contexts.yaml"), nil
}

// Read loads the file. A missing file gives an empty Set. Invalid content or an unsafe file mode
// gives ErrInvalid.
func Read(path string) (*Set, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return &Set{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	st, err := f.Stat()
	if err != nil {
		return nil, err
	}

	if mode := st.Mode().Perm(); mode&0o077 != 0 {
		return nil, fmt.Errorf("%w: %s has mode %04o, others may read or write it; %s", ErrInvalid, path, mode,
			shell.Step("run", "chmod 600 "+shell.Word(path)))
	}

	b, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(b) > fileBytesMax {
		return nil, fmt.Errorf("%w: %s is larger than %d bytes", ErrInvalid, path, fileBytesMax)
	}

	s, err := parse(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
	}
	return s, nil
}

// parse reads the content of a file.
func parse(b []byte) (*Set, error) {
	s := &Set{}
	root, err := strict.Parse(b)
	if err == nil {
		err = strict.DecodeNode(root, s)
	}
	if err != nil {
		return nil, err
	}

	lines := linesOf(root)
	seen := make(map[string]bool)
	for i, c := range s.Contexts {
		err := c.Check()
		if err == nil && seen[c.Name] {
			err = fmt.Errorf("context %s is defined twice", c.Name)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", lines.context(i), err)
		}
		seen[c.Name] = true
	}

	if s.Current != "" && !seen[s.Current] {
		return nil, fmt.Errorf("line %d: the current context %q is not defined", lines.current, s.Current)
	}
	return s, nil
}

// lines holds the line numbers of the file's entries, for error messages.
type lines struct {
	current  int
	contexts []int
}

// context returns the line of a context, or 0 if it is unknown, as for a YAML alias.
func (l lines) context(i int) int {
	if i < len(l.contexts) {
		return l.contexts[i]
	}
	return 0
}

// linesOf finds the line numbers in a file that has already been decoded successfully.
func linesOf(root *yaml.Node) (out lines) {
	top := root.Content
	for i := 0; i+1 < len(top); i += 2 {
		switch key, value := top[i], top[i+1]; key.Value {
		case "current":
			out.current = value.Line
		case "contexts":
			for _, c := range value.Content {
				out.contexts = append(out.contexts, c.Line)
			}
		}
	}

	return out
}

// Write replaces the file durably with mode 0600, and creates its directory if necessary. Comments
// in the file are lost.
func Write(path string, s *Set) error {
	b, err := yaml.Marshal(s)
	if err != nil {
		return err
	}
	if _, err := parse(b); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.Replace(path, b)
}
