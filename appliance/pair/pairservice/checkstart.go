package pairservice

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// CheckCertificate returns an error if the gateway's certificate for the provider cannot be loaded.
func CheckCertificate(cfg config.Config) error {
	_, err := certs.Open(daemon.GatewayCertsDir(cfg))
	return err
}

// checkStart implements pair.Options.CheckStart. It writes no file.
func checkStart(cfg config.Config) error {
	if cfg.NBDTLSCert != "" {
		if _, err := tls.LoadX509KeyPair(cfg.NBDTLSCert, cfg.NBDTLSKey); err != nil {
			return fmt.Errorf("the certificate for NBD cannot be loaded: %w", err)
		}
	}
	return cmp.Or(CheckCertificate(cfg), checkPorts("NBD", cfg.NBD), checkPorts("iSCSI", cfg.ISCSI))
}

// checkPorts opens and closes the listeners of a protocol.
func checkPorts(protocol, addresses string) error {
	list, _ := config.ParseListeners(addresses) // the check of the configuration reports an error
	for _, at := range list {
		l, err := net.Listen(at.Network, at.Address)
		switch {
		case err == nil:
			_ = l.Close() // it has accepted nothing
		case !errors.Is(err, syscall.EADDRNOTAVAIL): // only the primary has the service address
			return fmt.Errorf("its port for %s cannot be opened: %w", protocol, err)
		}
	}
	return nil
}
