package slots

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

const (
	envBytes = 1024
	envHead  = "# GRUB Environment Block\n"
	// envUsedMax confines the variables to the first sector, which is written atomically.
	envUsedMax = 512
)

// Env holds the variables in boot.env.
type Env struct {
	Current, Next, Previous string // versions; "" is none
	Data                    string // UUID of the data disk, or ""; GRUB preserves it, but early versions drop it in an update
	Floor                   string // newest version that has booted successfully, at least Current; preserved like Data
}

// version matches valid version names. A name must be usable as a directory name and as a word in
// GRUB's configuration.
var version = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.+~-]{0,63}$`)

func parseEnv(b []byte) (Env, error) {
	var e Env
	text, found := strings.CutPrefix(string(b), envHead)
	if len(b) != envBytes || !found {
		return e, fmt.Errorf("boot.env: want %d bytes that begin with %q, got %d bytes", envBytes, envHead, len(b))
	}

	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			break
		}

		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if value != "" && !version.MatchString(value) {
			return e, fmt.Errorf("boot.env: %s is %q, want a version", name, value)
		}

		switch name {
		case "current":
			e.Current = value
		case "next":
			e.Next = value
		case "previous":
			e.Previous = value
		case "data":
			e.Data = value
		case "floor":
			e.Floor = value
		}
	}

	if e.Current == "" {
		return e, fmt.Errorf("boot.env: it names no current version")
	}

	e.Floor = newest(e.Floor, e.Current) // a fresh image has no floor, and early versions do not record it
	return e, nil
}

func (e Env) encode() ([]byte, error) {
	text := envHead
	for _, x := range []struct{ name, value string }{{"current", e.Current}, {"next", e.Next}, {"previous", e.Previous}, {"data", e.Data}, {"floor", e.Floor}} {
		if x.value != "" {
			text += x.name + "=" + x.value + "\n"
		}
	}
	if len(text) > envUsedMax {
		return nil, fmt.Errorf("boot.env: the names of versions take %d bytes, at most %d are written at once", len(text), envUsedMax)
	}
	return []byte(text + strings.Repeat("#", envBytes-len(text))), nil
}

// Env reads boot.env.
func (b *Boot) Env() (Env, error) {
	p, err := os.ReadFile(b.env())
	if err != nil {
		return Env{}, err
	}
	return parseEnv(p)
}

// setEnv overwrites boot.env and syncs it. The partition must be writable.
func (b *Boot) setEnv(e Env) error {
	p, err := e.encode()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(b.env(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(p, 0)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
