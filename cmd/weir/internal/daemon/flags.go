package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/textfile"
)

// frontends adds the flags that say how clients reach volumes.
func (f *daemonFlags) frontends(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.flags.NBD, "nbd", f.flags.NBD, "`ADDRESS,...` of the NBD server: HOST:PORT, unix:/PATH; or off")
	f.nbdTLS(c)
	p.StringVar(&f.flags.ISCSI, "iscsi", f.flags.ISCSI, "`HOST:PORT,...` of the iSCSI target, or off")
	p.StringVar(&f.flags.ISCSIPortals, "iscsi-portals", "", "`HOST:PORT,...` that discovery reports to initiators, when they reach the target by other addresses (NAT)")
}

// nbdTLS adds the flags for TLS at the NBD server, of a gateway or of a node's clones.
func (f *daemonFlags) nbdTLS(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.flags.NBDTLS, "nbd-tls", f.flags.NBDTLS, "TLS at the NBD server: off, allow, require")
	p.StringVar(&f.flags.NBDTLSCert, "nbd-tls-cert", "", "PEM `FILE` with the certificate of the NBD server, reloaded when it changes (default: self-signed)")
	p.StringVar(&f.flags.NBDTLSKey, "nbd-tls-key", "", "PEM `FILE` with its key")
	p.StringVar(&f.flags.NBDTLSClients, "nbd-tls-clients", "", "PEM `FILE` with certificate authorities; clients must present a certificate from one of them")
}

// frontendSettings copies the frontend flags that were given into cfg.
func (f *daemonFlags) frontendSettings(cfg *config.Config, given func(string) bool) {
	for name, set := range map[string]func(){
		"nbd":             func() { cfg.NBD = f.flags.NBD },
		"nbd-tls":         func() { cfg.NBDTLS = f.flags.NBDTLS },
		"nbd-tls-cert":    func() { cfg.NBDTLSCert = f.flags.NBDTLSCert },
		"nbd-tls-key":     func() { cfg.NBDTLSKey = f.flags.NBDTLSKey },
		"nbd-tls-clients": func() { cfg.NBDTLSClients = f.flags.NBDTLSClients },
		"iscsi":           func() { cfg.ISCSI = f.flags.ISCSI },
		"iscsi-portals":   func() { cfg.ISCSIPortals = f.flags.ISCSIPortals },
	} {
		if given(name) {
			set()
		}
	}
}

// bucket adds the flags for the S3 bucket.
func (f *daemonFlags) bucket(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.flags.S3.URL, "s3", "", "`URL` of the bucket for store packs, http[s]://HOST[:PORT]/BUCKET[/PREFIX]; keys by AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	p.StringVar(&f.flags.S3.Credentials, "s3-credentials", "", "`FILE` with the bucket's access keys instead, mode 0600")
}

func (f *daemonFlags) bucketSettings(cfg *config.Config, given func(string) bool) {
	if given("s3") {
		cfg.S3.URL = f.flags.S3.URL
	}
	if given("s3-credentials") {
		cfg.S3.Credentials = f.flags.S3.Credentials
	}
}

// packaging adds the flags that control how changes are encoded.
func (f *daemonFlags) packaging(c *cobra.Command) {
	p := c.Flags()
	p.TextVar(&f.flags.Sensitivity, "sensitivity", f.flags.Sensitivity, "processor effort that packaging spends to send fewer bytes: fast, balanced or thorough")
	p.StringVar(&f.flags.Model, "model", "", "`FILE` with the packaging model (default: the built-in model)")
	p.Var(&f.flags.IndexBytes, "index-bytes", "memory limit of the deduplication index; 0 means 0.1 % of the volumes' size plus 32 MiB, within --memory")
}

func (f *daemonFlags) packagingSettings(cfg *config.Config, given func(string) bool) {
	if given("sensitivity") {
		cfg.Sensitivity = f.flags.Sensitivity
	}
	if given("model") {
		cfg.Model = f.flags.Model
	}
	if given("index-bytes") {
		cfg.IndexBytes = f.flags.IndexBytes
	}
}

func (f *daemonFlags) tokenFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.token, "token", "", "`TOKEN` from weir cluster token, to join a cluster at the first start (WEIR_JOIN_TOKEN)")
}

// joinFirst joins a cluster if a token was given and this machine has no certificate yet.
func (f *daemonFlags) joinFirst(c *cobra.Command, role api.Role, cfg config.Config) error {
	token := f.token
	if token == "" && c.Flags().Lookup("token") != nil {
		token = os.Getenv("WEIR_JOIN_TOKEN")
	}

	fromFile := token == "" && cfg.TokenFile != "" && c.Flags().Lookup("token") != nil
	if token == "" && !fromFile || cfg.Pair.Join != "" || appliance.InPair(cfg.Data) { // a secondary gets the primary's certificate
		return nil
	}
	if cfg.Data == "" && cfg.Certs == "" {
		return fmt.Errorf("%w: a data directory is needed, give --data", exit.ErrUsage)
	}

	dir := appliance.CertsDir(cfg)
	if _, err := os.Stat(filepath.Join(dir, "node.crt")); !errors.Is(err, os.ErrNotExist) {
		return err // nil if it has already joined
	}

	token, err := textfile.Token([]byte(token))
	if fromFile {
		token, err = textfile.ReadToken(cfg.TokenFile)
	}
	if err != nil {
		return fmt.Errorf("%w: token: %w", exit.ErrUsage, err)
	}
	if err := appliance.CheckJoinToken(token, role); err != nil {
		return err
	}

	via := cfg.Providers
	if cfg.Join != "" {
		via = []string{cfg.Join}
	}

	id, _, err := appliance.Join(c.Context(), dir, token, cfg.Name, via)
	if err == nil {
		fmt.Fprintf(c.OutOrStdout(), "joined the cluster as %s\n", id)
	}
	return err
}
