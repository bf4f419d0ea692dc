package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/target/textfile"
)

// updateKeys are the public keys that updates may be signed with: those of the image and those of
// the settings.
func updateKeys() ([]slots.PublicKey, error) {
	var out []slots.PublicKey
	for _, path := range []string{"/usr/lib/weir/update-keys", filepath.Join("/etc/weir", firstboot.UpdateKeysName)} {
		b, err := textfile.Read(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}

		keys, err := slots.ParseKeys(string(b))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}

		out = append(out, keys...)
	}

	return out, nil
}

// updateFile opens the update file on an attached disk. It reads the keys each time, because the
// console starts before the setup has installed them.
func updateFile(m *firstboot.Machine) (*os.File, error) {
	keys, err := updateKeys()
	if err != nil {
		return nil, err
	}
	return m.UpdateFile(keys)
}

func updateCommand() *cobra.Command {
	var agreed slots.Overrides
	c := &cobra.Command{
		Use:   "update [FILE]",
		Short: "Install an update file",
		Args:  cobra.MaximumNArgs(1),
		Long: "Installs the new version beside the running one. It starts on trial at the next boot. Without FILE, the command looks\n" +
			"for the file on the attached disks. The file must be signed with a key that the image or the settings name, and must not\n" +
			"be older than the newest version that has run here.",
		Example: "  weir appliance update weir.update",
		RunE:    func(c *cobra.Command, args []string) error { return installUpdate(c, args, agreed) },
	}

	c.Flags().BoolVar(&agreed.Unsigned, "unsigned", false, "install a file that is not signed with a trusted key")
	c.Flags().BoolVar(&agreed.Older, "older", false, "install a version that is older than one that has run here")
	return c
}

func installUpdate(c *cobra.Command, args []string, agreed slots.Overrides) error {
	b, err := bootPartition()
	if err != nil {
		return err
	}

	open := func() (*os.File, error) { return updateFile(thisMachine(c)) }
	if len(args) == 1 {
		open = func() (*os.File, error) { return os.Open(args[0]) }
	}

	f, err := open()
	if err != nil {
		return err
	}
	defer f.Close()

	m, err := b.Install(c.Context(), f, agreed)
	if errors.Is(err, slots.ErrUnsigned) {
		return fmt.Errorf("%w; to install it anyway, add --unsigned", err)
	}
	if errors.Is(err, slots.ErrOlder) {
		return fmt.Errorf("%w; to install it anyway, add --older", err)
	}
	if err == nil {
		logger(c)("version %s is installed and starts on trial at the next start", m.Version)
	}
	return err
}

func keyCommand() *cobra.Command {
	public := false
	c := &cobra.Command{
		Use:   "key FILE",
		Short: "Create a key for signing updates",
		Args:  cobra.ExactArgs(1),
		Long: "Creates an Ed25519 key, writes the private key to FILE as PEM, and prints the public key. Put that line into update_keys\n" +
			"of the boot settings, or build it into the image (UPDATE_KEY=FILE make image).",
		Example: "  weir appliance key update.key",
		RunE: func(c *cobra.Command, args []string) error {
			do := slots.NewKey
			if public {
				do = slots.PublicOf
			}
			k, err := do(args[0])
			if err == nil {
				_, err = fmt.Fprintln(c.OutOrStdout(), k)
			}
			return err
		},
	}

	c.Flags().BoolVar(&public, "public", false, "only print the public key of the existing FILE")
	return c
}

func signCommand() *cobra.Command {
	key := ""
	c := &cobra.Command{
		Use:     "sign FILE",
		Short:   "Sign an update file",
		Args:    cobra.ExactArgs(1),
		Long:    "Signs the update file with a key from weir appliance key, or from openssl genpkey -algorithm ed25519.",
		Example: "  weir appliance sign weir.update --key update.key",
		RunE: func(c *cobra.Command, args []string) error {
			m, err := slots.Sign(args[0], key)
			if err == nil {
				logger(c)("version %s is signed with key %s", m.Version, m.Signature.Key)
			}
			return err
		},
	}

	c.Flags().StringVar(&key, "key", "", "file with the private key")
	_ = c.MarkFlagRequired("key") // the flag exists
	return c
}
