package pairservice

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/config"
)

// A second gateway gets the settings, files and hooks, except those that belong to one machine.
func TestSharedSettings(t *testing.T) {
	dir := t.TempDir()
	text := fmt.Sprintf("data: %[1]s\nepoch: 5s\nnbd_tls_key: %[1]s/nbd.key\ntoken_file: %[1]s/token\n"+
		"pair: {timeout: 3s, link: 10.0.0.1, secret_file: %[1]s/secret}\n", dir)
	write := func(name string, mode os.FileMode) error {
		return os.WriteFile(filepath.Join(dir, name), []byte(text), mode)
	}

	cfg := config.Default()
	err := errors.Join(os.Mkdir(filepath.Join(dir, "hooks"), 0o700), write("hooks/freeze", 0o700), write("hooks/log", 0o600),
		write("gateway.yaml", 0o600), write("nbd.key", 0o600), write("token", 0o600), write("secret", 0o600),
		cfg.ReadFile(filepath.Join(dir, "gateway.yaml")))
	if err != nil {
		t.Fatal(err)
	}
	cfg.NBD = ":10810" // as from a flag

	shared, err := sharedSettings(cfg)
	got := config.Default()
	if err := errors.Join(err, got.Parse("shared", shared.Config)); err != nil {
		t.Fatal(err)
	}

	if got.Epoch != cfg.Epoch || got.NBD != cfg.NBD || got.Pair.Timeout != config.Duration(3*time.Second) {
		t.Errorf("settings are missing:\n%s", shared.Config)
	}
	if got.Data+got.TokenFile+got.Pair.Link+got.Pair.SecretFile != "" {
		t.Errorf("settings of the machine are shared:\n%s", shared.Config)
	}

	files := slices.Concat(slices.Sorted(maps.Keys(shared.Files)), slices.Sorted(maps.Keys(shared.Hooks)))
	if want := []string{cfg.NBDTLSKey, "freeze"}; !slices.Equal(files, want) {
		t.Errorf("files and hooks %q, want %q", files, want)
	}
}
