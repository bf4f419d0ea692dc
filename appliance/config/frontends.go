package config

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
)

// Frontends holds the NBD and iSCSI settings other than the listen addresses.
type Frontends struct {
	NBDTLS        string `yaml:"nbd_tls"`                        // off, allow or require
	NBDTLSCert    string `yaml:"nbd_tls_cert"`                   // PEM file with the server's certificate chain
	NBDTLSKey     string `yaml:"nbd_tls_key"`                    // PEM file
	NBDTLSClients string `yaml:"nbd_tls_clients"`                // PEM file with CAs; clients must present a certificate from one of them
	ISCSIPortals  string `yaml:"iscsi_portals" for:"gateway up"` // HOST:PORT,… that discovery advertises instead of the listen addresses

	VolumeHosts []string `yaml:"volume_hosts,omitempty" for:"gateway up"` // the first access rules of the configured volumes, each ADDRESS[,ro]
}

// TLSModes are the values of Frontends.NBDTLS.
var TLSModes = []string{"off", "allow", "require"}

// Listener is an address on which a frontend listens.
type Listener struct {
	Network string // "tcp" or "unix"
	Address string
}

func (l Listener) String() string {
	if l.Network == "unix" {
		return unixPrefix + l.Address
	}
	return l.Address
}

const (
	unixPrefix   = "unix:"
	unixPathMax  = 107 // bytes; unix(7)
	listenersMax = 16
)

// ParseListeners reads the addresses of a frontend: off, or a list of HOST:PORT and unix:/PATH
// separated by commas.
func ParseListeners(s string) ([]Listener, error) {
	if s == Off {
		return nil, nil
	}

	var out []Listener
	for part := range strings.SplitSeq(s, ",") {
		l, err := parseListener(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		if slices.Contains(out, l) && !strings.HasSuffix(l.Address, ":0") {
			return nil, fmt.Errorf("%s is there twice", l)
		}
		out = append(out, l)
	}

	if len(out) > listenersMax {
		return nil, fmt.Errorf("%d addresses, at most %d", len(out), listenersMax)
	}
	return out, nil
}

func parseListener(s string) (Listener, error) {
	if path, ok := strings.CutPrefix(s, unixPrefix); ok {
		if !filepath.IsAbs(path) || len(path) > unixPathMax {
			return Listener{}, fmt.Errorf("%q: want unix: and an absolute path of at most %d bytes", s, unixPathMax)
		}
		return Listener{"unix", filepath.Clean(path)}, nil
	}

	_, port, err := net.SplitHostPort(s)
	if err != nil {
		return Listener{}, fmt.Errorf("%q is neither HOST:PORT (an IPv6 address in brackets) nor unix:/PATH: %w", s, err)
	}
	if port == "" {
		return Listener{}, fmt.Errorf("%q has no port; 0 takes a free one", s)
	}
	return Listener{"tcp", s}, checkPort(s)
}

// checkFrontends validates the NBD and iSCSI settings.
func (c *Config) checkFrontends() error {
	var errs []error
	for name, addr := range map[string]string{"nbd": c.NBD, "iscsi": c.ISCSI} {
		list, err := ParseListeners(addr)
		if err != nil {
			errs = append(errs, in(fmt.Errorf("%s: %w", name, err), name))
		}
		if name == "iscsi" && slices.ContainsFunc(list, func(l Listener) bool { return l.Network == "unix" }) {
			errs = append(errs, in(errors.New("iscsi: initiators cannot use Unix sockets"), name))
		}
	}
	return all(append(errs, c.Frontends.check())...)
}

func (d *Frontends) check() error {
	var errs []error
	if !slices.Contains(TLSModes, d.NBDTLS) {
		errs = append(errs, in(fmt.Errorf("NBD TLS is %q, want off, allow or require", d.NBDTLS), "nbd_tls"))
	}
	if (d.NBDTLSCert == "") != (d.NBDTLSKey == "") {
		errs = append(errs, in(errors.New("NBD TLS: give both the certificate and the key, or neither to have Weir generate them"), "nbd_tls_cert", "nbd_tls_key"))
	}
	if d.NBDTLS == Off && d.NBDTLSCert+d.NBDTLSClients != "" {
		errs = append(errs, in(errors.New("NBD TLS is off, but certificates are configured: give --nbd-tls require, or allow"), "nbd_tls", "nbd_tls_cert", "nbd_tls_clients"))
	}
	if d.ISCSIPortals == "" {
		return all(errs...)
	}

	for part := range strings.SplitSeq(d.ISCSIPortals, ",") {
		host, port, err := net.SplitHostPort(part)
		if err != nil || host == "" || port == "" || port == "0" {
			errs = append(errs, in(fmt.Errorf("iSCSI portal %q: want HOST:PORT as initiators reach it", part), "iscsi_portals"))
		}
	}

	return all(errs...)
}
