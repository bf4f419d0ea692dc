package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

func encode(messages ...message) (b []byte) {
	for _, m := range messages {
		b = m.appendTo(b)
	}
	return b
}

func onPath(o op, path string) message {
	return message{op: o, tag: 1, handle: 1, payload: []byte(path)}
}

// session is a valid sequence that has each message that a primary sends.
var session = []message{
	onPath(opMkdir, "d"), onPath(opCreate, "d/f"), onPath(opOpen, "d/f"), onPath(opRename, "d/f\x00d/g"), onPath(opSyncDir, "."),
	{op: opWrite, handle: 1, off: 10, n: 100, payload: []byte("data")}, {op: opTruncate, handle: 1, off: 5000},
	{
		op:     opAllocate,
		handle: 1,
		n:      8000,
	}, {
		op:     opPunch,
		handle: 1,
		off:    100,
		n:      10,
	}, {op: opWriteback, handle: 1}, {op: opDrop, handle: 1},
	{
		op:     opSync,
		tag:    1,
		handle: 1,
	}, {
		op:     opRefresh,
		tag:    1,
		handle: 1,
	}, {
		op:     opSize,
		tag:    1,
		handle: 1,
	}, {
		op:     opSeek,
		tag:    1,
		handle: 1,
	},
	{
		op:     opHash,
		tag:    1,
		handle: 1,
		n:      blockBytes,
	}, {op: opFree, tag: 1}, {op: opList, tag: 1}, {op: opClose, handle: 1}, onPath(opRemove, "d"),
}

// A message that the decoder accepts has exactly one encoding.
func FuzzDecoder(f *testing.F) {
	f.Add(append(hello(7, version), encode(session...)...))

	f.Fuzz(func(t *testing.T, input []byte) {
		var output []byte
		for d := newDecoder(bytes.NewReader(input)); ; {
			m, err := d.next()
			if err != nil {
				break
			}
			output = m.appendTo(output)
		}
		if !bytes.HasPrefix(input, output) {
			t.Errorf("decoded and encoded again: %x", output)
		}
	})
}

func FuzzListing(f *testing.F) {
	f.Add("dgroup\x00fgroup/log.seg\x00llink\x00")

	f.Fuzz(func(t *testing.T, listing string) {
		entries, err := parseListing(listing)
		var again []byte
		for _, e := range entries {
			if again = appendEntry(again, e); !strings.HasPrefix(filepath.Join("/data", e.rel), "/data/") {
				t.Errorf("accepted %q", e.rel)
			}
		}
		if err == nil && string(again) != listing {
			t.Errorf("decoded and encoded again: %q", again)
		}
	})
}

// converse runs serve, and sends it each message after the reply to the previous one. It returns
// the result of serve.
func converse(t *testing.T, serve func(context.Context, [Conns]net.Conn) error, first []byte, messages ...message) error {
	var near, far [Conns]net.Conn
	for i := range near {
		near[i], far[i] = net.Pipe()
	}

	result := make(chan error)
	go func() { result <- serve(t.Context(), far) }()

	replies := make(chan op, 2*len(messages)+2)
	go func() {
		defer close(replies)
		for d := newDecoder(near[0]); ; {
			m, err := d.next()
			if err != nil || m.op == opFail {
				return
			}
			if m.op != opPart {
				replies <- m.op
			}
		}
	}()

	_, _ = near[0].Write(first)
	_, alive := <-replies
	for _, m := range append(messages, message{op: opFree, tag: 1}) {
		if !alive {
			break
		}
		if _, _ = near[0].Write(encode(m)); m.tag != 0 {
			_, alive = <-replies
		}
	}

	for _, conn := range near {
		conn.Close()
	}

	return <-result
}

func isLocal(rel string) bool { return rel == "pair" }

// smallStore refuses the long files for which vfstest.Mem would allocate memory.
type smallStore struct{ *vfstest.Mem }

func (s smallStore) Open(name string) (vfs.File, error) {
	f, err := s.Mem.Open(name)
	if err != nil {
		return nil, err
	}
	return smallFile{f}, nil
}

type smallFile struct{ vfs.File }

func (f smallFile) WritevAt(bufs [][]byte, off int64) error {
	return f.File.WritevAt(bufs, off%chunkBytes)
}
func (f smallFile) Truncate(size int64) error   { return f.File.Truncate(size % chunkBytes) }
func (f smallFile) Allocate(off, n int64) error { return f.File.Allocate(off%chunkBytes, n%chunkBytes) }
func (f smallFile) Drop(off, n int64)           { f.File.Drop(off%chunkBytes, n%chunkBytes) }

// No sequence of messages makes the secondary crash, hang, or touch a path that is not mirrored.
func FuzzServer(f *testing.F) {
	f.Add(encode(session...))
	f.Add(encode(onPath(opRemove, "../other"), onPath(opCreate, "pair/key")))

	f.Fuzz(func(t *testing.T, input []byte) {
		var messages []message
		for d := newDecoder(bytes.NewReader(input)); ; {
			m, err := d.next()
			if err != nil {
				break
			}
			m.payload = bytes.Clone(m.payload)
			messages = append(messages, m)
		}

		synctest.Test(t, func(t *testing.T) {
			disk := vfstest.NewMem(1)
			disk.SetHook(func(op vfstest.Op) error {
				if path := op.Path + "/"; !strings.HasPrefix(path, "/data/") || strings.HasPrefix(path, "/data/pair/") {
					t.Errorf("%s of %s", op.Name, op.Path)
				}
				return nil
			})
			_ = converse(t, func(ctx context.Context, conns [Conns]net.Conn) error {
				return ServeStore(ctx, smallStore{disk}, "/data", conns, ServeOptions{Local: isLocal})
			}, hello(1, version), messages...)
		})
	})
}

func TestInvalidMessages(t *testing.T) {
	open := session[:3:3]
	for name, c := range map[string]struct {
		first    []byte
		messages []message
	}{
		"other protocol":   {first: []byte("GET / HTTP/1.1\r\nHost: gateway.example.com\r\n\r\n")},
		"no greeting":      {first: encode(session[0])},
		"unknown type":     {messages: []message{{op: opRead + 1}}},
		"reply":            {messages: []message{{op: opReply, tag: 1}}},
		"no tag":           {messages: []message{{op: opFree}}},
		"long path":        {messages: []message{onPath(opCreate, strings.Repeat("n", pathMax+1))}},
		"one path":         {messages: []message{onPath(opRename, "a")}},
		"two paths":        {messages: []message{onPath(opCreate, "a\x00b")}},
		"unknown handle":   {messages: []message{{op: opTruncate, handle: 9}}},
		"handle in use":    {messages: append(open, session[2])},
		"closed handle":    {messages: append(open, message{op: opClose, handle: 1}, message{op: opClose, handle: 1})},
		"long write":       {messages: append(open, message{op: opWrite, handle: 1, n: payloadMax + 1})},
		"too much data":    {messages: append(open, message{op: opWrite, handle: 1, n: 1, payload: []byte("ab")})},
		"negative offset":  {messages: append(open, message{op: opTruncate, handle: 1, off: -1})},
		"overflowing end":  {messages: append(open, message{op: opPunch, handle: 1, off: math.MaxInt64, n: 1})},
		"part of a block":  {messages: append(open, message{op: opHash, tag: 1, handle: 1, n: 1})},
		"older version":    {first: hello(1, version-1), messages: session},
		"a valid sequence": {messages: session},
	} {
		synctest.Test(t, func(t *testing.T) {
			if c.first == nil {
				c.first = hello(1, version)
			}
			err := converse(t, func(ctx context.Context, conns [Conns]net.Conn) error {
				return ServeStore(ctx, vfstest.NewMem(1), "/data", conns, ServeOptions{})
			}, c.first, c.messages...)
			if valid := name == "a valid sequence"; errors.Is(err, ErrProtocol) == valid || valid && !errors.Is(err, io.EOF) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// The secondary refuses paths that leave its directory, also through a symbolic link, and local
// paths.
func TestPathsAreConfined(t *testing.T) {
	top := t.TempDir()
	dir := top + "/data"

	for _, name := range []string{"outside/secret", "data/pair/key", "data/lost+found/orphan", "data/file"} {
		path := filepath.Join(top, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(name), 0o600)); err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(os.Symlink("../outside", dir+"/up"), os.Symlink(top+"/outside", dir+"/absolute")); err != nil {
		t.Fatal(err)
	}

	state := func() (all string) {
		_ = filepath.WalkDir(top, func(path string, _ fs.DirEntry, _ error) error {
			content, _ := os.ReadFile(path)
			all += fmt.Sprintf("%s %q\n", path, content)
			return nil
		})
		return all
	}

	before := state()
	for _, path := range []string{"../outside/secret", top + "/outside/secret", "pair/../../outside/secret", "up/secret", "absolute/secret",
		"up/new", "pair", "pair/key", "./pair/key", "pair//key", "lost+found/orphan", "", ".", ".."} {
		for _, m := range []message{onPath(opMkdir, path), onPath(opCreate, path), onPath(opOpen, path), onPath(opRemove, path),
			onPath(opRename, path+"\x00moved"), onPath(opRename, "file\x00"+path)} {
			err := converse(t, func(ctx context.Context, conns [Conns]net.Conn) error {
				return Serve(ctx, dir, conns, ServeOptions{Local: isLocal})
			}, hello(1, version), m, message{op: opTruncate, handle: 1})
			if _, disk := errors.AsType[*DiskError](err); !disk && !strings.Contains(err.Error(), "not a mirrored path") {
				t.Errorf("%v of %q: %v", m.op, m.payload, err)
			}
			if after := state(); after != before {
				t.Fatalf("after %v of %q:\n%s", m.op, m.payload, after)
			}
		}
	}
}

// The table of messages in the specification has the numbers and names of the code.
func TestSpecification(t *testing.T) {
	page, err := os.ReadFile("../../docs/dev/formats/mirror.md")
	if err != nil {
		t.Fatal(err)
	}

	for number, spec := range opSpecs {
		if row := fmt.Sprintf("\n| %d | `%s` |", number, spec.name); number > 0 && !bytes.Contains(page, []byte(row)) {
			t.Errorf("no row %q", row)
		}
	}

	example := fmt.Sprintf("% x", encode(message{op: opWrite, handle: 3, off: 8192, n: 4096, payload: []byte("hi")}))
	if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), example) {
		t.Errorf("the example should be %s", example)
	}
}
