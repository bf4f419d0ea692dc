package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// importFlags holds the flags that weir volume import and weir volume create --from share.
type importFlags struct {
	format     string
	blockSize  int
	background bool
	others     bool
	trim       bool
	protection protectFlags
}

func (i *importFlags) flags(c *cobra.Command) {
	c.Flags().String("group", "", "`GROUP` of the volume, which can also be written GROUP/NAME (default: main)")
	c.Flags().StringVar(&i.format, "format", "", "QEMU's name for the image format, such as qcow2, vmdk, vdi, vhdx or vpc; raw copies the file unchanged (default: detected)")
	c.Flags().BoolVar(&i.others, "with-backing", false, "also read the files that the image refers to, such as a backing file; use it only for images that you trust")
	c.Flags().BoolVar(&i.trim, "trim", false, "discard the free space of the file systems in the copy, so that it is not replicated; deleted files cannot be recovered from the copy")
	c.Flags().BoolVar(&i.background, "background", false, "print the job's ID instead of waiting for it")
	i.protection.flags(c)
}

func importCommand(r *cli.Remote) *cobra.Command {
	i := &importFlags{}
	c := &cobra.Command{
		Use:   "import NAME SOURCE",
		Short: "Create a volume by copying a disk image, an archive, a device or an NBD export",
		Args:  cobra.ExactArgs(2),
		Long: "SOURCE is the path of a disk image, archive or block device on the gateway, or an NBD URI such as nbd://HOST/EXPORT,\n" +
			"nbds://HOST/EXPORT or nbd+unix:///EXPORT?socket=PATH. Nothing may write to it during the import.\n\n" +
			"The volume appears when the copy is complete. Holes and zeroes are not copied. The import runs as a job, and continues\n" +
			"if you interrupt this command. If the daemon stops, the partial copy is removed and you must run the command again.\n\n" +
			"If the gateway's iSCSI target listens on the network, the volume gets a CHAP secret, which the command prints once.\n" +
			"After --background or an interruption, set a secret with weir volume access set --user.\n\n" + protectHelp,
		Example: "  weir volume import shop /srv/export/shop.ova --trim --protect\n" +
			"  weir volume import shop-data /srv/export/shop.ova/shop-disk2.vmdk   # one of several disks\n" +
			"  weir volume import web nbd://old.example/web --background",
		Annotations: cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE:        func(c *cobra.Command, args []string) error { return i.run(c, r, args[0], args[1]) },
	}

	i.flags(c)
	c.Flags().IntVar(&i.blockSize, "block-size", 0, blockSizeHelp)
	return c
}

// run starts the import job and, without --background, waits for it.
func (i *importFlags) run(c *cobra.Command, r *cli.Remote, name, source string) error {
	if err := i.protection.check(); err != nil {
		return err
	}

	if !strings.Contains(source, "://") {
		var err error
		if source, err = filepath.Abs(source); err != nil {
			return err
		}
	}

	group, name, err := parseNewVolume(c, name)
	if err != nil {
		return err
	}

	in := calls.ImportVolumeIn{
		Volume: name,
		VolumeImport: api.VolumeImport{
			Source:    source,
			Format:    i.format,
			Others:    i.others,
			Trim:      i.trim,
			BlockSize: i.blockSize,
			Group:     group,
		},
	}

	if i.protection.on {
		if err := i.protection.prepareService(c, r, name, strings.HasPrefix(source, "/dev/")); err != nil {
			return err
		}
	}

	return r.Do(func(d *client.Client) error {
		j, err := i.start(c.Context(), d, in)
		if err != nil {
			return err
		}
		if i.background {
			return r.Print(c, j, func(p *output.Printer) { p.Line("%s", j.ID) })
		}

		if err := i.wait(c, r, d, &j); err != nil {
			return err
		}
		if j.State != api.JobDone {
			return exit.JobError(j)
		}
		return i.showResult(c, r, d, j)
	})
}

func (i *importFlags) start(ctx context.Context, d *client.Client, in calls.ImportVolumeIn) (api.Job, error) {
	var err error
	switch {
	case i.protection.on:
		err = i.protection.addToImport(ctx, d, &in)
	case in.Group != "": // with --background, nobody would see that the job fails
		_, err = client.Do(ctx, d, calls.GetGroup, calls.OfGroup{Group: in.Group})
	}
	if err != nil {
		return api.Job{}, err
	}

	return client.Start(ctx, d, calls.ImportVolume, in)
}

// showResult prints the volume of a finished job, with a new secret. It does so even after an error,
// because the secret cannot be read again.
func (i *importFlags) showResult(c *cobra.Command, r *cli.Remote, d *client.Client, j api.Job) error {
	var v api.Volume
	if err := json.Unmarshal(j.Result, &v); err != nil {
		return fmt.Errorf("job %s: %w", j.ID, err)
	}

	secret, secretErr := replaceSecret(c.Context(), d, v.Name)
	v.CHAPSecret = secret

	if i.protection.on {
		protected, describeErr := workflow.DescribeProtected(c.Context(), d, v)
		printErr := r.Print(c, protected, func(p *output.Printer) { showProtected(p, protected) })
		return errors.Join(secretErr, describeErr, printErr)
	}

	printErr := r.Print(c, v, func(p *output.Printer) {
		showVolume(p, v)
		showTrims(p, v.Trims, v.Untrimmed)
	})
	return errors.Join(secretErr, printErr)
}

// replaceSecret gives an imported volume a new secret in place of the generated one, and returns it.
// The result of a job is stored, so it cannot carry a secret. The result is empty if the volume has
// no generated secret.
func replaceSecret(ctx context.Context, d *client.Client, volume string) (string, error) {
	failed := func(err error) error {
		return api.WithAdvice(fmt.Errorf("volume %s was imported, but its CHAP secret could not be set: %w", volume, err),
			api.Step("write a secret into a file, and run", shell.Join("weir", "volume", "access", "set", volume, "--user", volume+"=FILE")))
	}

	rules, err := d.Access(ctx, volume)
	if err != nil {
		return "", failed(err)
	}
	if len(rules.Users) != 1 || rules.Revision != 1 {
		return "", nil
	}

	secret := api.NewCHAPSecret()
	rules.Users[0].Secret = secret
	if _, err := d.SetAccess(ctx, volume, rules); err != nil {
		return "", failed(err)
	}
	return secret, nil
}

func showTrims(p *output.Printer, trims []api.Trim, untrimmed []api.Untrimmed) {
	for _, u := range untrimmed {
		p.Row("not trimmed", u.Kind+" on "+cmp.Or(u.Place, "the whole volume")+": "+u.Reason)
	}
	for _, t := range trims {
		what := t.Kind + " on " + cmp.Or(t.Place, "the whole volume")
		if t.Doubt != "" {
			p.Row("not trimmed", what+": "+t.Doubt)
		} else {
			p.Row("trimmed", what+": "+output.Size(t.Bytes)+" of free space")
		}
	}
}

func (i *importFlags) wait(c *cobra.Command, r *cli.Remote, d *client.Client, j *api.Job) error {
	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	defer b.Close()

	id := j.ID
	var err error
	*j, err = d.WaitJob(c.Context(), id, func(now api.Job) {
		if now.Progress != nil {
			b.Report(*now.Progress)
		}
	})

	if errors.Is(c.Context().Err(), context.Canceled) {
		return api.WithAdvice(fmt.Errorf("interrupted: %w", err),
			api.Step("the import continues; to wait for it, run", "weir job wait "+shell.Word(id)),
			api.Step("to cancel it, run", "weir job cancel "+shell.Word(id)))
	}

	return err
}
