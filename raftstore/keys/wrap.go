package keys

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/target/textfile"
)

// Wrapper encrypts data keys, so that the ring can safely be stored next to the packs. It is safe
// for concurrent use.
type Wrapper interface {
	// Wrap encrypts a data key of a group. The result has at most 16 KiB.
	Wrap(ctx context.Context, group ident.GroupID, id ID, key []byte) ([]byte, error)
	// Unwrap is the reverse.
	Unwrap(ctx context.Context, group ident.GroupID, id ID, wrapped []byte) ([]byte, error)
	// String describes the wrapper for messages.
	String() string

	kind() byte
	fingerprint() ID
}

// File is a wrapping key in a file.
type File struct {
	path   string
	secret *secret
	by     ID
}

// OpenFile reads a wrapping key, given as 64 hexadecimal digits or 32 raw bytes. The file must not
// be world-accessible.
func OpenFile(path string) (*File, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w: wrapping key: %w", ErrKey, err)
	}

	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w: wrapping key: %w", ErrKey, err)
	}

	if info.Mode().Perm()&0o007 != 0 {
		return nil, fmt.Errorf("%w: wrapping key %s is open to every user (mode %04o); %s", ErrKey, path, info.Mode().Perm(),
			shell.Step("run", "chmod 600 "+shell.Word(path)))
	}

	key := b
	if len(b) != KeyBytes {
		digits, _ := textfile.Token(b) // "" is refused below
		if key, err = hex.DecodeString(digits); err != nil || len(key) != KeyBytes {
			return nil, fmt.Errorf("%w: %s holds no wrapping key: want 64 hexadecimal digits (openssl rand -hex 32) or 32 bytes",
				ErrKey, path)
		}
	}

	s, err := newSecret(key)
	if err != nil {
		return nil, err
	}

	sum := sha256.Sum256(append([]byte("weir wrapping key "), key...))
	return &File{path: path, secret: s, by: ID(sum[:8])}, nil
}

func (f *File) String() string  { return fmt.Sprintf("key file %s (%s)", f.path, f.by) }
func (f *File) kind() byte      { return byFile }
func (f *File) fingerprint() ID { return f.by }

func wrapBinding(group ident.GroupID, id ID) []byte {
	return append(append([]byte("weir wrapped key"), group.UUID[:]...), id[:]...)
}

// Wrap implements Wrapper.
func (f *File) Wrap(_ context.Context, group ident.GroupID, id ID, key []byte) ([]byte, error) {
	return f.secret.encrypt(nil, key, wrapBinding(group, id)), nil
}

// Unwrap implements Wrapper.
func (f *File) Unwrap(_ context.Context, group ident.GroupID, id ID, wrapped []byte) ([]byte, error) {
	return f.secret.open(wrapped, wrapBinding(group, id))
}

const (
	commandTimeout  = 30 * time.Second
	stderrMax       = 300 // bytes of a command's standard error in the log
	commandPipeWait = 2 * time.Second
)

// Command wraps keys by running a program, such as the client of a key management service. The
// program gets "wrap" or "unwrap" as an additional last argument, reads the input from standard
// input, and writes the result to standard output. The environment variables WEIR_GROUP and
// WEIR_KEY identify the key. The timeout is 30 seconds.
//
// Errors contain only the program's name. Its arguments and output may hold secrets, and errors
// reach users with the viewer role and support bundles.
type Command struct {
	Logger *slog.Logger // logs the standard error of a failed run; set before the first use

	args []string
}

// NewCommand returns a Command that runs args directly, without a shell.
func NewCommand(args []string) (*Command, error) {
	if len(args) == 0 || args[0] == "" {
		return nil, fmt.Errorf("%w: no command is given", ErrKey)
	}
	return &Command{args: args}, nil
}

func (c *Command) String() string  { return "command " + c.args[0] }
func (c *Command) kind() byte      { return byCommand }
func (c *Command) fingerprint() ID { return ID{} }

// Wrap implements Wrapper.
func (c *Command) Wrap(ctx context.Context, group ident.GroupID, id ID, key []byte) ([]byte, error) {
	return c.run(ctx, "wrap", group, id, key)
}

// Unwrap implements Wrapper.
func (c *Command) Unwrap(ctx context.Context, group ident.GroupID, id ID, wrapped []byte) ([]byte, error) {
	return c.run(ctx, "unwrap", group, id, wrapped)
}

func (c *Command) run(ctx context.Context, what string, group ident.GroupID, id ID, in []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()

	args := append(append([]string(nil), c.args[1:]...), what)
	cmd := exec.CommandContext(ctx, c.args[0], args...)
	cmd.Env = append(os.Environ(), "WEIR_GROUP="+group.String(), "WEIR_KEY="+id.String())
	cmd.Stdin = bytes.NewReader(in)
	cmd.WaitDelay = commandPipeWait
	var out, complaint limitedWriter
	out.max, complaint.max = wrappedBytesMax, stderrMax
	cmd.Stdout, cmd.Stderr = &out, &complaint

	err := cmd.Run()
	switch {
	case err != nil:
		if c.Logger != nil {
			c.Logger.Error("the key command has failed", "program", c.args[0], "action", what, "err", err, "output", strings.TrimSpace(string(complaint.kept)))
		}
		return nil, fmt.Errorf("%w; the node's log has its output", err)
	case len(out.kept) == 0 || out.more:
		return nil, fmt.Errorf("it wrote %d bytes or more, want 1 to %d", len(out.kept), out.max)
	}

	return out.kept, nil
}

// limitedWriter keeps the first bytes that are written to it.
type limitedWriter struct {
	kept []byte
	max  int
	more bool
}

func (l *limitedWriter) Write(p []byte) (int, error) {
	n := min(len(p), l.max-len(l.kept))
	l.more = l.more || n < len(p)
	l.kept = append(l.kept, p[:n]...)
	return len(p), nil
}

// wrapping wraps key with w, and verifies that the result can be unwrapped again.
func wrapping(ctx context.Context, w Wrapper, e entry, key []byte) (entry, error) {
	var err error
	if e.wrapped, err = w.Wrap(ctx, e.group, e.id, key); err != nil {
		return e, fmt.Errorf("%w: group %s, key %s: wrap by %s: %w", ErrKey, e.group, e.id, w, err)
	}
	e.kind, e.by, e.check = w.kind(), w.fingerprint(), checkValue(key)
	_, err = unwrapping(ctx, w, e)
	return e, err
}

// unwrapping returns the data key of e.
func unwrapping(ctx context.Context, w Wrapper, e entry) ([]byte, error) {
	key, err := w.Unwrap(ctx, e.group, e.id, e.wrapped)
	if err == nil && (len(key) != KeyBytes || checkValue(key) != e.check) {
		err = errors.New("the unwrapped key is not the key that was wrapped")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: group %s, key %s: unwrap by %s: %w", ErrKey, e.group, e.id, w, err)
	}
	return key, nil
}
