package daemon

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// keysCommand looks after the data keys of a provider that is stopped.
func keysCommand() *cobra.Command {
	c := &cobra.Command{Use: "keys", Short: "Data keys of a provider that is stopped: list, rotate, rewrap",
		Long: "Looks after the keys that encrypt a provider's packs at rest. The provider's daemon must not run. Key file or\n" +
			"command are those of the configuration file (encryption:), or given by --key-file."}
	c.AddCommand(
		keysDo("list", "Show the data keys, and that they can be unwrapped", false, false),
		keysDo("rotate", "Give each group a new data key for new packs", true, false),
		keysDo("rewrap", "Wrap all data keys anew with what is configured; no pack is written", false, true))
	return c
}

func keysDo(use, short string, rotate, rewrap bool) *cobra.Command {
	var file, data, keyFile, group string
	var older []string
	var asJSON bool
	c := &cobra.Command{Use: use + " --data DIR", Short: short, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg := config.Default()
			if file != "" {
				if err := cfg.ReadFile(file); err != nil {
					return fmt.Errorf("%w: %w", exit.ErrUsage, err)
				}
			}
			if data != "" {
				cfg.Data = data
			}
			if cfg.Data == "" {
				cfg.Data = os.Getenv("WEIR_DATA")
			}
			if keyFile != "" {
				cfg.Encryption.KeyFile, cfg.Encryption.Command = keyFile, nil
			}
			cfg.Encryption.Older.KeyFiles = append(cfg.Encryption.Older.KeyFiles, older...)
			if err := cfg.CheckKeys(); err != nil {
				return fmt.Errorf("%w: %w", exit.ErrUsage, err)
			}
			defer cli.ActAsDaemonUser(cfg.Data)()
			log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
			list, err := appliance.Keys(c.Context(), cfg, rotate, rewrap, group, log)
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, list, func(p *output.Printer) { showKeys(p, list) })
		}}
	p := c.Flags()
	p.StringVar(&file, "config", "", "YAML `FILE` of the provider")
	p.StringVar(&data, "data", "", "`DIR` of the provider (WEIR_DATA)")
	p.StringVar(&keyFile, "key-file", "", "`FILE` with the wrapping key")
	p.StringArrayVar(&older, "older-key-file", nil, "`FILE` with a wrapping key that is being replaced; may be repeated")
	p.StringVar(&group, "group", "", "only the data keys of this group, by its `UUID`")
	p.BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func showKeys(p *output.Printer, list []appliance.DataKey) {
	if len(list) == 0 {
		p.Line("no data keys: nothing here is encrypted")
		return
	}
	for _, k := range list {
		state := "for old packs"
		if k.Active {
			state = "for new packs"
		}
		p.Row(k.Group, k.Key, output.Time(k.Created), state, k.Wrapped)
	}
}
