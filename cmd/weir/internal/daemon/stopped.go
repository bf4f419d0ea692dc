package daemon

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// stoppedNode are the flags that say where a provider that does not run keeps what it has.
type stoppedNode struct {
	file, data, certs, keyFile, s3, credentials string
}

func (n *stoppedNode) add(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&n.file, "config", "", "YAML `FILE` of the provider")
	p.StringVar(&n.data, "data", "", "`DIR` of the provider (WEIR_DATA)")
	p.StringVar(&n.certs, "certs", "", "`DIR` with the node's certificates; default: certs in its folder")
	p.StringVar(&n.keyFile, "key-file", "", "`FILE` with the wrapping key")
	p.StringVar(&n.s3, "s3", "", "`URL` of the bucket with the store packs")
	p.StringVar(&n.credentials, "s3-credentials", "", "`FILE` with the keys of the bucket; default: the environment")
}

// config returns the provider's settings.
func (n *stoppedNode) config() (config.Config, error) {
	cfg := config.Default()
	if n.file != "" {
		if err := cfg.ReadFile(n.file); err != nil {
			return cfg, fmt.Errorf("%w: %w", exit.ErrUsage, err)
		}
	}
	for _, set := range []struct {
		to   *string
		flag string
	}{{&cfg.Data, n.data}, {&cfg.Certs, n.certs}, {&cfg.S3.URL, n.s3}, {&cfg.S3.Credentials, n.credentials}} {
		if set.flag != "" {
			*set.to = set.flag
		}
	}
	if cfg.Data == "" {
		cfg.Data = os.Getenv("WEIR_DATA")
	}
	if n.keyFile != "" {
		cfg.Encryption.KeyFile, cfg.Encryption.Command = n.keyFile, nil
	}
	if cfg.Data == "" {
		return cfg, fmt.Errorf("%w: --data names the provider's folder", exit.ErrUsage)
	}
	return cfg, nil
}
