package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/testenv"
)

// The account and the bucket of a Server.
const (
	AccessKey = "tester"
	SecretKey = "a-secret-that-must-not-be-seen"
	Name      = "weir-test"
)

// Server is a real S3 server, versitygw, in a process of its own, with one bucket whose objects are
// files of a folder.
type Server struct {
	Address string // HOST:PORT on loopback

	t      testing.TB
	binary string
	dir    string
	log    bytes.Buffer
	cmd    *exec.Cmd
	mu     sync.Mutex // guards log
}

// Write takes what the server prints.
func (s *Server) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(b)
}

// StartServer starts a server with an empty bucket, which ends with the test. WEIR_S3_SERVER names
// the executable.
func StartServer(t testing.TB) *Server {
	t.Helper()
	binary := os.Getenv("WEIR_S3_SERVER")
	if binary == "" {
		testenv.Missing(t, "needs an S3 server in WEIR_S3_SERVER; `go run ./tests/runner -extra` builds one for the tests that are marked //weir:extra")
	}

	s := &Server{t: t, binary: binary, dir: t.TempDir()}
	for _, d := range []string{s.folder(), s.path("meta")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}

	s.Address = testenv.Address(t)
	t.Cleanup(s.Stop)
	s.Start()
	return s
}

func (s *Server) path(elem ...string) string {
	return filepath.Join(append([]string{s.dir}, elem...)...)
}

func (s *Server) folder() string { return s.path("data", Name) }

// Folder is where the files of the objects are.
func (s *Server) Folder() string { return s.folder() }

// URL is the address of the bucket.
func (s *Server) URL() string { return "http://" + s.Address + "/" + Name }

// Keys writes a file with the keys of the account and returns its name.
func (s *Server) Keys() string {
	s.t.Helper()
	file := s.path("keys")
	if err := os.WriteFile(file, []byte("AWS_ACCESS_KEY_ID="+AccessKey+"\nAWS_SECRET_ACCESS_KEY="+SecretKey+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return file
}

// Start starts the server, again after Stop, at the same address, and waits until it answers.
func (s *Server) Start() {
	s.t.Helper()
	s.cmd = exec.Command(s.binary, "--port", s.Address, "--access", AccessKey, "--secret", SecretKey, "--quiet",
		"posix", "--sidecar", s.path("meta"), s.path("data"))
	s.cmd.Stdout, s.cmd.Stderr = s, s

	if err := s.cmd.Start(); err != nil {
		s.t.Fatalf("start the S3 server: %v", err)
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	for {
		c, err := net.Dial("tcp", s.Address)
		if err == nil {
			if err := c.Close(); err != nil {
				s.t.Fatal(err)
			}
			return
		}

		if backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.t.Fatalf("the S3 server does not answer: %v\n%s", err, &s.log)
		}
	}
}

// Stop takes the server away at once. The bucket stays.
func (s *Server) Stop() {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Kill() // it may have ended
	var exit *exec.ExitError
	if err := s.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		s.t.Errorf("stop the S3 server: %v", err)
	}
	s.cmd = nil
}

// Objects lists the files of the objects whose names contain part.
func (s *Server) Objects(part string) []string {
	s.t.Helper()
	var out []string
	err := filepath.WalkDir(s.folder(), func(p string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // it is being deleted
		}
		if err == nil && d.Type().IsRegular() && strings.Contains(p, part) && !strings.Contains(p, "/.sgwtmp/") {
			out = append(out, p)
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}

	slices.Sort(out)
	return out
}

// Bytes is the size of the objects whose names contain part.
func (s *Server) Bytes(part string) (n int64) {
	for _, p := range s.Objects(part) {
		if i, err := os.Stat(p); err == nil {
			n += i.Size()
		}
	}
	return n
}

// Flip changes one bit of the file of an object.
func Flip(path string, at int) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if at >= len(b) {
		return fmt.Errorf("%s has %d bytes, none at %d", path, len(b), at)
	}
	b[at] ^= 4
	return os.WriteFile(path, b, 0o644)
}
