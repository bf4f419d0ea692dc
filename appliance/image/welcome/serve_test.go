package welcome

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestServe checks that the page is served until the appliance is set up, through the page or elsewhere.
func TestServe(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		m, linked := &machine{}, make(chan []string, 1)
		type result struct {
			roles []string
			err   error
		}
		ended := make(chan result, 1)
		go func() {
			roles, err := Serve(ctx, m, "127.0.0.1:0", t.TempDir(), func() []string { return []string{"127.0.0.1"} },
				func(lines []string) error { linked <- lines; return nil })
			ended <- result{roles, err}
		}()
		found := regexp.MustCompile(`https://(127\.0\.0\.1:[0-9]+)/\?token=(\w+)`).FindStringSubmatch((<-linked)[0])
		if found == nil {
			t.Fatal("no link")
		}
		if elsewhere {
			cancel()
			if r := <-ended; r.err != nil || len(r.roles) != 0 {
				t.Errorf("set up elsewhere: %v, %v", r.roles, r.err)
			}
			continue
		}
		c := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+found[1]+"/api/v1/appliance", strings.NewReader("weir: {roles: {up: {}}}"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+found[2])
		resp, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
			t.Errorf("%s, %v", resp.Status, err)
		}
		if r := <-ended; r.err != nil || !slices.Equal(r.roles, []string{"up"}) {
			t.Errorf("set up: %v, %v", r.roles, r.err)
		}
		c.CloseIdleConnections()
		l, err := net.Listen("tcp", found[1])
		if err != nil {
			t.Fatalf("the role does not get the port: %v", err)
		}
		cancel()
		if err := errors.Join(l.Close(), m.err); err != nil {
			t.Error(err)
		}
	}
}
