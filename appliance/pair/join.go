package pair

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/shell"
)

// joinKeyName is the file that holds the key of a machine until it has joined, so that an
// interrupted join can be repeated.
const joinKeyName = "join-key"

// Joined is the result of Join.
type Joined struct {
	Primary string `json:"primary"` // the name of the primary's machine
	Address string `json:"address"` // the service address
	Link    string `json:"link"`    // this machine's end of the link

	Warning string `json:"warning,omitempty"`
}

// Join makes the empty data directory opt.Data the secondary of the pair that has created the
// token. linkAddress is IP, IP:PORT or empty. Of the options, Join uses only Data, Dir, IsLocal,
// Name and AddressHook.
func Join(ctx context.Context, opt Options, token link.Token, linkAddress string) (Joined, error) {
	if err := checkEmpty(opt); err != nil {
		return Joined{}, err
	}

	if opt.AddressHook(token.Address) == nil {
		if err := checkAttached(token.Address); err != nil {
			return Joined{}, err
		}
	}

	own, err := ParseLink(linkAddress, netip.AddrPortFrom(netip.Addr{}, token.Primary.Port()))
	if err == nil && own.Addr().IsValid() {
		err = checkListen(own, token.Address)
	}
	if err != nil {
		return Joined{}, err
	}

	key, err := joinKey(opt.Dir)
	if err != nil {
		return Joined{}, err
	}

	applicant := link.Applicant{Name: opt.Name, Link: own, Address: token.Address}
	applicant.FreeBytes, _ = vfs.OS{}.Free(opt.Data) // the primary refuses an unknown amount

	welcome, err := link.Join(ctx, key, token, &applicant)
	if err != nil {
		return Joined{}, explainJoin(err, token)
	}

	file, err := createState(opt.Dir, state{
		Key:       key,
		Address:   token.Address,
		Link:      applicant.Link,
		Providers: welcome.Providers,
		Partner:   partner{ID: welcome.ID, Name: welcome.Name, Link: token.Primary},
		Record:    vote.Join(vote.Copy(key.ID())),
	})
	if err != nil {
		return Joined{}, err
	}

	joined := Joined{
		Primary: welcome.Name,
		Address: token.Address.String(),
		Link:    applicant.Link.String(),
		Warning: welcome.Warning,
	}
	return joined, errors.Join(file.f.Close(), os.Remove(filepath.Join(opt.Dir, joinKeyName)))
}

// explainJoin converts an error of a request to the primary for the operator.
func explainJoin(err error, token link.Token) error {
	if _, refused := errors.AsType[*link.Refusal](err); refused {
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	}
	return api.Advise(fmt.Errorf("%w: the primary does not answer at %s: %w", api.ErrUnavailable, token.Primary, err),
		"check that it is running, and that no firewall blocks TCP port %d between the two gateways", token.Primary.Port())
}

// FetchSettings returns the settings of the primary that has created the token. It changes
// nothing. dir is Options.Dir.
func FetchSettings(ctx context.Context, dir string, token link.Token) (link.Settings, error) {
	// After an interrupted set-up, the token is valid only with the key that has used it.
	key := link.NewKey()
	if st, err := peekState(dir); err == nil {
		key = st.Key
	} else if b, err := os.ReadFile(filepath.Join(dir, joinKeyName)); err == nil && link.Key(b).Check() == nil {
		key = b
	}

	settings, err := link.FetchSettings(ctx, key, token)
	if err != nil {
		return settings, explainJoin(err, token)
	}
	return settings, nil
}

// HasJoined reports whether dir holds the state of a member of the token's pair.
func HasJoined(dir string, token link.Token) bool {
	st, err := peekState(dir)
	return err == nil && st.isMember() && st.Record.State != vote.Retired && st.Partner.Link == token.Primary
}

// HasState reports whether dir holds the state of a gateway that belongs, or once belonged, to a
// pair.
func HasState(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, stateName))
	return err == nil
}

// checkEmpty refuses a data directory with files that the first resync would delete.
func checkEmpty(opt Options) error {
	entries, err := os.ReadDir(opt.Data)
	if err != nil {
		return err
	}

	const advice = "nothing was changed. The secondary's copy replaces everything in its data directory, so give an empty one"
	if HasState(opt.Dir) {
		return api.Advise(fmt.Errorf("%w: %s has already joined a pair", api.ErrConflict, opt.Data), "%s",
			api.Steps(api.Step("to start its gateway", shell.Join("weir", "gateway", "--data", opt.Data)), "to join again, give an empty directory"))
	}

	for _, e := range entries {
		if !opt.IsLocal(e.Name()) {
			return api.Advise(fmt.Errorf("%w: %s is not empty: it contains %s", api.ErrConflict, opt.Data, e.Name()), advice)
		}
	}

	return nil
}

// checkAttached refuses a machine that could not take over the service address.
func checkAttached(service netip.Prefix) error {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}
	for _, a := range all {
		if own, err := netip.ParsePrefix(a.String()); err == nil && service.Contains(own.Addr()) {
			return nil
		}
	}
	return api.Advise(fmt.Errorf("%w: this machine has no address in %s, so it could not take over the service address", api.ErrInvalid, service.Masked()),
		"attach it to the hosts' network; in a routed network, install the hook service-address first")
}

// checkListen refuses a link address at which this machine cannot listen.
func checkListen(own netip.AddrPort, service netip.Prefix) error {
	if err := checkLink(own, service); err != nil {
		return err
	}
	l, err := net.Listen("tcp", own.String())
	if err != nil {
		return api.Advise(fmt.Errorf("%w: mirror link: %w", api.ErrConflict, err), "give an address of this machine and a free port with --link")
	}
	return l.Close()
}

// joinKey returns the key of an earlier attempt to join, or stores a new one.
func joinKey(dir string) (link.Key, error) {
	path := filepath.Join(dir, joinKeyName)
	if b, err := os.ReadFile(path); err == nil && link.Key(b).Check() == nil {
		return b, nil
	}
	key := link.NewKey()
	if err := makeDir(dir); err != nil {
		return nil, err
	}
	return key, durable.Replace(path, key)
}
