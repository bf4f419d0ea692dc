package welcome

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/image/firstboot"
)

const signInTimeout = time.Minute

// signIn logs in at a role on behalf of the browser, and passes the session cookie on. A cookie is
// valid for all ports of a host.
func (s *server) signIn(ctx context.Context, w http.ResponseWriter, console api.SetupConsole, password string) error {
	running, err := runfile.InDir(s.machine.DataDir(console.Service))
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, signInTimeout)
	defer cancel()

	form := url.Values{"name": {firstboot.AdminUser}, "password": {password}}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, console.URL+"login", strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}

	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, running.Addresses.Admin)
		},
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // the connection does not leave the appliance
		DisableKeepAlives: true,
	}

	response, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusSeeOther {
		return fmt.Errorf("the login has the status %s", response.Status)
	}

	for _, cookie := range response.Cookies() {
		http.SetCookie(w, cookie)
	}

	return nil
}
