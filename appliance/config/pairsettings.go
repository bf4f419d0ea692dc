package config

import (
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// Pair holds the settings of a gateway that belongs to a pair.
type Pair struct {
	Timeout    Duration `yaml:"timeout"`     // how long the partner may be silent before it counts as failed
	ResyncRate Size     `yaml:"resync_rate"` // bytes per second that a resync may read; 0: no limit

	// These set up a pair without commands. They apply only to a gateway that has never belonged to
	// one.
	Address    string `yaml:"address"`     // the service address, in CIDR notation
	Join       string `yaml:"join"`        // IP or IP:PORT of the primary's end of the link; empty on the primary
	Link       string `yaml:"link"`        // IP or IP:PORT of this gateway's end of the link
	SecretFile string `yaml:"secret_file"` // with the same secret on both gateways
}

func defaultPair() Pair { return Pair{Timeout: Duration(time.Second), ResyncRate: 256 << 20} }

func (p *Pair) check() error {
	var errs []error
	if p.Timeout < defaultPair().Timeout || p.Timeout > Duration(time.Minute) {
		errs = append(errs, in(fmt.Errorf("pair: timeout is %v, want 1s to 1m", p.Timeout), "timeout"))
	}
	if p.ResyncRate != 0 && p.ResyncRate < 1<<20 {
		errs = append(errs, in(fmt.Errorf("pair: resync_rate is %v per second, want at least 1M, or 0 for no limit", p.ResyncRate), "resync_rate"))
	}
	if p.Address+p.Join+p.Link+p.SecretFile == "" {
		return all(errs...)
	}
	if _, err := netip.ParsePrefix(p.Address); err != nil {
		errs = append(errs, in(fmt.Errorf("pair: address is %q, want the service address with the length of its network prefix, such as 10.0.0.50/24", p.Address), "address"))
	}
	if p.SecretFile == "" {
		errs = append(errs, errors.New("pair: secret_file is required, and must have the same content on both gateways"))
	}
	return all(append(errs, checkLinkEnd("join", p.Join), checkLinkEnd("link", p.Link))...)
}

func checkLinkEnd(key, value string) error {
	_, notIP := netip.ParseAddr(value)
	_, notIPPort := netip.ParseAddrPort(value)
	if value != "" && notIP != nil && notIPPort != nil {
		return in(fmt.Errorf("pair: %s is %q, want IP or IP:PORT", key, value), key)
	}
	return nil
}
