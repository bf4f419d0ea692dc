package resumable

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// latency delays each call to the node, so that a step which makes one is still running when its
// caller is killed.
const latency = 15 * time.Millisecond

// caller runs commands through a proxy that recognizes their steps, and kills them at the first
// step that no earlier caller was killed at. The steps are each request that changes something,
// each kind of progress that it reports, and its response.
type caller struct {
	kill context.CancelFunc

	mu      sync.Mutex
	covered map[string]bool // the steps at which callers were killed
	sent    map[string]int  // the number of requests, by method and path
	step    string          // at which this one was killed
}

// variable matches the parts of a step's name that differ between runs.
var variable = regexp.MustCompile(`[0-9a-f-]{8,}|\b[0-9][0-9.]*[a-z]*`)

var path = regexp.MustCompile(`/\S+`)

// reach kills the command after a delay, if the step is the one to do that at.
func (c *caller) reach(step string, delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.step == "" && !c.covered[step] {
		c.step = step
		c.covered[step] = true
		time.AfterFunc(delay, c.kill)
	}
}

// nameOf numbers the first requests to a path, because a command often sends a dry run before the
// real one.
func (c *caller) nameOf(r *http.Request) string {
	call := r.Method + " " + variable.ReplaceAllString(r.URL.Path, "N")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent[call]++
	return fmt.Sprint(call, " #", min(c.sent[call], 3))
}

// RoundTrip passes a request on to the daemon.
func (c *caller) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return http.DefaultTransport.RoundTrip(r)
	}

	call := c.nameOf(r)
	c.reach(call, 3*latency)
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return nil, err
	}

	response.Body = &watchedBody{
		ReadCloser: response.Body,
		lines:      bufio.NewReader(response.Body),
		caller:     c,
		call:       call,
	}

	return response, nil
}

// watchedBody reports the steps in a response.
type watchedBody struct {
	io.ReadCloser
	lines  *bufio.Reader
	rest   []byte
	caller *caller
	call   string
}

func (b *watchedBody) Read(p []byte) (int, error) {
	if len(b.rest) == 0 {
		line, err := b.lines.ReadBytes('\n')
		if len(line) == 0 {
			return 0, err
		}

		b.rest = line
		var progress api.Progress
		data, isEvent := bytes.CutPrefix(line, []byte("data: "))
		if isEvent && json.Unmarshal(data, &progress) == nil && progress.What != "" {
			b.caller.reach(variable.ReplaceAllString(path.ReplaceAllString(progress.What, "PATH"), "N"), 0)
		} else if line[0] == '{' {
			b.caller.reach("the response to "+b.call, 0)
		}
	}

	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// runAndKill runs the commands, and returns the step at which it has killed one. It returns "" if
// they had no step that is not covered.
func (s *site) runAndKill(commands []command, covered map[string]bool) (step string) {
	ctx, kill := context.WithCancel(s.Context())
	defer kill()

	c := &caller{kill: kill, covered: covered, sent: map[string]int{}}
	s.link.Set(harness.Trouble{Delay: latency})
	defer s.link.Set(harness.Trouble{})

	for _, cmd := range commands {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.daemons[cmd.at].Addresses.Admin})
		proxy.Transport = c
		proxy.ErrorLog = log.New(io.Discard, "", 0)
		server := httptest.NewServer(testenv.Buffered(proxy))
		args := append(strings.Fields(s.binary+" "+cmd.words), "--admin", server.Listener.Addr().String(), "--token-file", s.path(cmd.at+"/run/token"))
		_, err := harness.Run(ctx, args...)
		server.Close()
		if c.killedAt() != "" {
			break
		}
		s.must(err)
	}

	return c.killedAt()
}

func (c *caller) killedAt() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.step
}
