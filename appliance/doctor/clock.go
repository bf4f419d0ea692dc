package doctor

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	clockSkewMax = 5 * time.Second // tolerated offset from a peer; the Date header has whole seconds
	peerTimeout  = 5 * time.Second
)

// clock asks the kernel whether the system clock is synchronized (adjtimex(2)).
func (r *report) clock() {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	switch {
	case err != nil:
		r.add("clock", Note, "", "the kernel does not report whether the clock is synchronised: %v", err)
	case state == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0:
		r.add("clock", Warning, "run chrony or systemd-timesyncd: the times of points and certificates depend on the clock, but committed data does not",
			"the clock of this computer is not synchronised")
	default:
		r.add("clock", OK, "", "the clock is synchronised to within %v", time.Duration(t.Maxerror)*time.Microsecond)
	}
}

// peer compares the local clock with the Date header from a peer's admin port.
func (r *report) peer(ctx context.Context, base string) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()

	urls := []string{base}
	if !strings.Contains(base, "://") { // an admin port uses TLS, except on loopback
		urls = []string{"https://" + base, "http://" + base}
	}

	if _, err := url.Parse(urls[0]); err != nil {
		r.add("clock", Error, "give HOST:PORT or a URL of an admin port", "peer %s: %v", base, err)
		return
	}

	var date string
	var err error
	for _, base = range urls {
		if date, err = dateOf(ctx, base); err == nil {
			break
		}
	}

	if err != nil {
		r.add("clock", Warning, "check the network, and that the peer is running", "peer %s: %v", base, err)
		return
	}

	at, err := http.ParseTime(date)
	if err != nil {
		r.add("clock", Warning, "give its admin port, 8480 by default", "peer %s does not report its time", base)
		return
	}

	off := time.Since(at).Round(time.Second)
	if off.Abs() > clockSkewMax {
		r.add("clock", Warning, "run chrony or systemd-timesyncd on both", "the clock of %s differs by %v", base, off)
		return
	}

	r.add("clock", OK, "", "the clock of %s agrees", base)
}

// dateOf returns the Date header of the server at base. Nothing secret is sent, so its certificate
// is not checked.
func dateOf(ctx context.Context, base string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(base, "/")+"/healthz", nil)
	if err != nil {
		return "", err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return "", err
	}
	return resp.Header.Get("Date"), resp.Body.Close()
}
