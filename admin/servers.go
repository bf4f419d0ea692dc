package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/target/shell"
)

// Endpoint says how other machines reach the admin port.
type Endpoint struct {
	Address     string        // HOST:PORT
	Certificate func() []byte // returns the current chain in PEM; nil without TLS
}

// servers admits the agents of protected servers. It adds the life cycle of their tokens to
// Protections.
type servers struct {
	protections
	gate     *auth.Gate
	endpoint Endpoint
}

// protections names the embedded field, because Protections is also one of its methods.
type protections = Protections

// routes returns the routes of all protected machines.
func (s servers) routes() []*route {
	return append(protectionRoutes(s),
		jsonRoute(calls.EnrollServer, s.enroll),
		emptyRoute(calls.WriteRound, func(ctx context.Context, in calls.WriteRoundIn) error {
			return s.WriteRound(ctx, api.RoundDiskName{
				Machine: in.Machine,
				Round:   in.Round,
				Disk:    in.Disk,
			}, in.Body, in.Off)
		}))
}

func (s servers) enroll(ctx context.Context, in calls.EnrollServerIn) (out api.Enrollment, err error) {
	out.Machine = in.Machine
	if out.Gateway, err = s.endpoint.url(in.Body.Gateway); err != nil {
		return out, err
	}
	if out.Fingerprint, err = s.endpoint.keyFingerprint(); err != nil {
		return out, err
	}

	if p, err := s.Protection(in.Machine); err == nil && !p.Ended() && p.Kind != api.SourceServer {
		return out, api.WithAdvice(fmt.Errorf("%w: machine %s is already protected, and not as a server", api.ErrConflict, in.Machine),
			api.Step("choose another name, or first run", "weir protect stop "+shell.Word(in.Machine)))
	}

	start := api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceServer, Every: in.Body.Every}, Reuse: in.Body.Reuse}
	if _, err := s.StartProtection(ctx, in.Machine, start); err != nil {
		return out, err
	}

	token, err := s.gate.AddProtectorToken(auth.From(ctx).Name, in.Machine)
	if err != nil {
		return out, err
	}

	// The token goes through a pipe, because arguments are visible to all users and are logged by
	// sudo.
	out.Secret = token.Secret
	out.Command = fmt.Sprintf("echo %s | sudo weir protect server %s --token-file - --gateway %s", out.Secret, shell.Word(in.Machine), shell.Word(out.Gateway))
	if out.Fingerprint != "" {
		out.Command += " --fingerprint " + out.Fingerprint
	}
	return out, nil
}

// url returns the URL for an agent, from the address that the operator has given, or else from the
// port's own.
func (e Endpoint) url(given string) (string, error) {
	if e.Certificate == nil && !strings.HasPrefix(given, "https://") {
		return "", api.Advise(fmt.Errorf("%w: a server sends its disks only over TLS, but this gateway's admin port has none", api.ErrConflict),
			"start the gateway with --admin 0.0.0.0:8480, or give the https URL of a proxy as --gateway")
	}

	if given == "" {
		if at, err := netip.ParseAddrPort(e.Address); err == nil && at.Addr().IsLoopback() {
			return "", api.Advise(fmt.Errorf("%w: other machines cannot reach the admin port at %s", api.ErrConflict, e.Address),
				"start the gateway with --admin 0.0.0.0:8480, or give the address of a tunnel as --gateway")
		}
		given = e.Address
	}

	if !strings.Contains(given, "://") {
		given = "https://" + given
	}

	u, err := url.Parse(given)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return "", api.At("gateway", fmt.Errorf("%w: the gateway's address %q is neither HOST:PORT nor an https URL", api.ErrInvalid, given))
	}
	return "https://" + u.Host, nil
}

// keyFingerprint returns the SHA-256 of the port's public key, which survives the renewal of a
// generated certificate. It returns "" without TLS.
func (e Endpoint) keyFingerprint() (string, error) {
	if e.Certificate == nil {
		return "", nil
	}
	for block, rest := pem.Decode(e.Certificate()); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
			return hex.EncodeToString(sum[:]), nil
		}
	}
	return "", errors.New("the admin port's certificate cannot be read")
}

// StartProtection lets a server shorten its interval, but not undo a stop, a cutover or a failover.
// The interval also sets the RPO, so a longer one would let an intruder on the server suppress the
// alert about missing recovery points.
func (s servers) StartProtection(ctx context.Context, machine string, in api.ProtectionStart) (api.Protection, error) {
	p, err := s.Protection(machine)
	fresh := errors.Is(err, api.ErrNotFound) || err == nil && p.Ended()
	switch protector := auth.From(ctx).Role == auth.Protector; {
	case protector && (fresh || in.Kind != api.SourceServer):
		return api.Protection{}, api.WithAdvice(fmt.Errorf("%w: the token of server %s cannot start a new protection", api.ErrForbidden, machine),
			api.Step("to get a new command, run on the gateway", "weir protect enroll "+shell.Word(machine)))
	case protector && in.Every > p.Every:
		return api.Protection{}, api.WithAdvice(fmt.Errorf("%w: the token of server %s cannot lengthen its interval of %s", api.ErrForbidden, machine, api.Age(p.Every)),
			api.Step("to get a new command, run on the gateway", fmt.Sprintf("weir protect enroll %s --every %gs", shell.Word(machine), in.Every)))
	case fresh: // a token from an earlier protection must not be valid for this one, which may be that of another machine
		if err := s.gate.DeleteProtectorToken(machine); err != nil {
			return api.Protection{}, err
		}
	case in.Kind == api.SourceServer: // the interval can be set at the gateway and on the server
		in.Every = cmp.Or(in.Every, p.Every)
	}

	return s.protections.StartProtection(ctx, machine, in)
}

// Report revokes a server's token when its agent has removed itself.
func (s servers) Report(ctx context.Context, machine string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	orders, err := s.protections.Report(ctx, machine, in)
	if err == nil && in.Removed && orders.Stop != "" {
		err = s.gate.DeleteProtectorToken(machine)
	}
	return orders, err
}
