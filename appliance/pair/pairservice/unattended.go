package pairservice

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/textfile"
)

// retryPolicy paces the attempts to set up a configured pair. The two machines and the provider may
// start in any order.
var retryPolicy = backoff.Policy{First: 250 * time.Millisecond, Max: 10 * time.Second}

// Setup is a pair that the configuration asks for, and that does not exist yet.
type Setup struct {
	settings config.Pair
	secret   string
	opt      pair.Options
}

// ConfiguredSetup returns the setup that is due, or nil. A gateway that has ever belonged to a pair
// has none, so that a restart does not undo weir pair remove.
func ConfiguredSetup(cfg config.Config, opt pair.Options) (*Setup, error) {
	if cfg.Pair.Address == "" || pair.HasState(opt.Dir) {
		return nil, nil
	}
	secret, err := textfile.ReadToken(cfg.Pair.SecretFile)
	if err == nil && (len(secret) < link.SecretBytesMin || len(secret) > link.SecretBytesMax) {
		err = fmt.Errorf("it has %d characters, want %d to %d random ones", len(secret), link.SecretBytesMin, link.SecretBytesMax)
	}
	if err != nil {
		return nil, cfg.At("pair.secret_file", fmt.Errorf("%w: secret of the pair: %w", api.ErrInvalid, err))
	}
	return &Setup{cfg.Pair, secret, opt}, nil
}

// Joins reports whether this gateway is to become the secondary. s may be nil.
func (s *Setup) Joins() bool { return s != nil && s.settings.Join != "" }

// Join joins the configured primary, and waits for it if necessary.
func (s *Setup) Join(ctx context.Context) error {
	primary, err := pair.ParseLink(s.settings.Join, netip.AddrPortFrom(netip.Addr{}, pair.DefaultPort))
	if err != nil {
		return err
	}

	token := link.Token{
		Primary: primary,
		Address: netip.MustParsePrefix(s.settings.Address),
		Secret:  s.secret,
	} // the configuration is checked

	return s.retry(ctx, func() error {
		_, err := pair.Join(ctx, s.opt, token, s.settings.Link)
		return err
	}, func(err error) bool { return errors.Is(err, api.ErrUnavailable) })
}

// Init makes the running gateway the primary. It keeps trying while hosts are served, because an
// operator can remove the obstacles.
func (s *Setup) Init(ctx context.Context, supervisor *pair.Supervisor) {
	_ = s.retry(ctx, func() (err error) {
		if !pair.HasState(s.opt.Dir) { // weir pair init may have been faster
			_, err = supervisor.Init(ctx, api.PairInit{Address: s.settings.Address, Link: s.settings.Link}, s.secret)
		}
		return err
	}, func(error) bool { return true })
}

// retry repeats try while it fails with a temporary error, and reports each new error once.
func (s *Setup) retry(ctx context.Context, try func() error, temporary func(error) bool) error {
	var reported string
	for pause := time.Duration(0); ; {
		err := try()
		if err == nil || !temporary(err) || ctx.Err() != nil {
			return err
		}

		if text := api.ProblemOf(err).Error(); text != reported {
			reported = text
			s.opt.Event("warning", "pair.setup", "the configured pair is not set up yet, and this is tried again: "+text)
		}

		pause = retryPolicy.Next(pause)
		if backoff.Sleep(ctx, pause) != nil {
			return err
		}
	}
}
