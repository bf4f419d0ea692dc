package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/raftstore/meta"
)

// Off is the address that disables a listener.
const Off = "off"

// Config holds all settings. If only some commands use a field, its "for" tag lists them; see
// Ineffective.
type Config struct {
	Data  string `yaml:"data"`  // directory for all persistent state
	Name  string `yaml:"name"`  // of this gateway or node
	Certs string `yaml:"certs"` // directory with ca.crt, node.crt, node.key

	TokenFile string `yaml:"token_file" for:"gateway provider"` // with a token for joining the cluster at the first start

	Memory Size `yaml:"memory"` // memory limit of the process; 0: a quarter of the system's memory

	Admin    string `yaml:"admin"`     // HOST:PORT, port 0 for any, or "off"
	AdminTLS string `yaml:"admin_tls"` // on, off, or auto: on except for loopback
	Surface  `yaml:",inline"`
	Hosts    []string `yaml:"hosts"` // host names, besides IP addresses, accepted in requests for the web page

	// Gateway.
	NBD         string `yaml:"nbd" for:"gateway up"`
	ISCSI       string `yaml:"iscsi" for:"gateway up"`
	Frontends   `yaml:",inline"`
	Providers   []string `yaml:"providers" for:"gateway"` // HOST:PORT of some provider nodes
	Groups      []Group  `yaml:"groups" for:"gateway up"`
	Volumes     []Volume `yaml:"volumes" for:"gateway up"`
	Disks       []Disk   `yaml:"disks" for:"gateway up"`
	Epoch       Duration `yaml:"epoch" for:"gateway up"`       // maximum duration of an epoch
	EpochBytes  Size     `yaml:"epoch_bytes" for:"gateway up"` // bytes written after which an epoch is sealed
	LogBudget   Size     `yaml:"log_budget" for:"gateway up"`
	Replication Switch   `yaml:"replication" for:"gateway up"`
	Writes      Writes   `yaml:"writes"` // when writes are acknowledged, unless the volume overrides it

	Sensitivity engine.Sensitivity `yaml:"sensitivity" for:"gateway up"` // default for volumes without their own
	Model       string             `yaml:"model" for:"gateway up"`       // file with the model that chooses the packaging; empty: the built-in model
	IndexBytes  Size               `yaml:"index_bytes" for:"gateway up"` // memory limit of the deduplication index; 0: 0.1 % of the volumes plus 32 MiB, within Memory
	Takeover    bool               `yaml:"takeover" for:"gateway up"`    // take over the group from another gateway

	Scratch string `yaml:"scratch" for:"gateway up"` // default scratch directory of protected VMs

	Pair Pair `yaml:"pair" for:"gateway"`

	RPO    Duration `yaml:"rpo" for:"gateway up"` // recovery point objective of groups without their own; 0: none
	Alerts Alerts   `yaml:"alerts"`               // alert rules and receivers

	Limit     string `yaml:"limit" for:"gateway up"`      // bandwidth schedule of the link (appliance/config/bandwidth); empty: unlimited
	LimitZone string `yaml:"limit_zone" for:"gateway up"` // time zone of Limit; empty: local

	// Provider.
	Listen    string `yaml:"listen" for:"provider up"`    // HOST:PORT of the provider port
	Advertise string `yaml:"advertise" for:"provider up"` // HOST:PORT at which others reach this node; empty: Listen
	Bootstrap bool   `yaml:"bootstrap" for:"provider up"` // create a new cluster with this node
	Join      string `yaml:"join" for:"provider"`         // HOST:PORT of a member
	Replicas  int    `yaml:"replicas" for:"provider up"`  // replication factor of a cluster created here; 0: the default
	KeepLast  int    `yaml:"keep_last" for:"provider up"` // unnamed recovery points that a new group keeps; 0: the default, -1: all

	MinimumDays int `yaml:"minimum_days" for:"provider up"` // minimum retention of a cluster created here; 0: none

	ScrubEvery Duration `yaml:"scrub_every"` // time between automatic scrubs; 0: never

	Encryption Encryption `yaml:"encryption" for:"provider up"` // of packs at rest
	Lending    string     `yaml:"lending"`                      // scope of deduplication: cluster, gateway or off
	S3         S3         `yaml:"s3" for:"provider up"`         // bucket for store packs

	DiskPlaces []string `yaml:"disk_places,omitempty" for:"provider up"` // directories, devices and NBD servers allowed for standby disks; nil: the default

	ServeNBD   string `yaml:"serve_nbd" for:"provider"`   // HOST:PORT or unix:/PATH at which a provider serves its clones
	ServeISCSI string `yaml:"serve_iscsi" for:"provider"` // HOST:PORT of the same over iSCSI

	Hypervisors map[string]Hypervisor `yaml:"hypervisors,omitempty" for:"provider"` // by the name that recovery plans use
	CheckHooks  map[string]string     `yaml:"check_hooks,omitempty" for:"provider"` // paths of the programs that the check "hook NAME" runs

	source source
}

// Volume configures a volume, which is created if none of that name exists.
type Volume struct {
	Name      string `yaml:"name"`
	Group     string `yaml:"group,omitempty"` // group in which to create it; empty: main
	Size      Size   `yaml:"size"`
	BlockSize int    `yaml:"block_size"`
}

// Disk configures a standby disk, which is added if the volume does not have it yet.
type Disk struct {
	Volume string `yaml:"volume"`
	Kind   string `yaml:"kind"`
	Place  string `yaml:"place"`
	Node   string `yaml:"node"`
	Policy string `yaml:"policy"`
}

// Default returns the configuration before the file and the flags are applied.
func Default() Config {
	return Config{
		Admin:       "127.0.0.1:8480",
		AdminTLS:    "auto",
		NBD:         "127.0.0.1:10809",
		ISCSI:       "127.0.0.1:3260",
		Listen:      "127.0.0.1:8481",
		Epoch:       Duration(time.Second),
		EpochBytes:  64 << 20,
		LogBudget:   4 << 30,
		Replication: true,
		Writes:      WritesStable,
		MinimumDays: api.DefaultMinimumDays,
		ServeNBD:    Off,
		ServeISCSI:  Off,
		Lending:     "cluster",
		Encryption:  Encryption{NewPacks: true},
		S3:          defaultS3(),
		ScrubEvery:  Duration(7 * 24 * time.Hour),
		Frontends:   Frontends{NBDTLS: Off},
		Pair:        defaultPair(),
	}
}

// DefaultBlockSize is the default logical block size of a volume, in bytes. Every client and guest
// can boot from it.
const DefaultBlockSize = 512

var volumeName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)

// CheckVolumeName accepts only names that are also valid in NBD export names, iSCSI names and file
// names.
func CheckVolumeName(name string) error {
	if !volumeName.MatchString(name) {
		return fmt.Errorf("volume name %q: want 1 to 64 of a-z, 0-9, dot, dash and underscore, beginning with a letter or digit", name)
	}
	return nil
}

// ParseVolume reads [GROUP/]NAME:SIZE[:BLOCKSIZE].
func ParseVolume(s string) (Volume, error) {
	part := strings.Split(s, ":")
	if len(part) < 2 || len(part) > 3 {
		return Volume{}, fmt.Errorf("volume %q: want NAME:SIZE, for example v:2G", s)
	}

	size, err := ParseSize(part[1])
	if err != nil {
		return Volume{}, fmt.Errorf("volume %q: %w", s, err)
	}

	v := Volume{Name: part[0], Size: size}
	if group, name, ok := strings.Cut(v.Name, "/"); ok {
		if err := CheckGroupName(group); err != nil {
			return Volume{}, fmt.Errorf("volume %q: %w", s, err)
		}
		v.Group, v.Name = group, name
	}

	if len(part) == 3 {
		b, err := ParseSize(part[2])
		if err != nil {
			return Volume{}, fmt.Errorf("volume %q: block size: %w", s, err)
		}
		v.BlockSize = int(b)
	}

	return v, v.check()
}

// UnmarshalYAML implements yaml.Unmarshaler. It accepts a mapping, or a string in the syntax of
// ParseVolume.
func (v *Volume) UnmarshalYAML(n *yaml.Node) (err error) {
	if n.Kind != yaml.ScalarNode {
		type keys Volume
		return n.Decode((*keys)(v))
	}
	if *v, err = ParseVolume(n.Value); err != nil {
		return fmt.Errorf("line %d: %w", n.Line, err)
	}
	return nil
}

func (v *Volume) check() error {
	if v.BlockSize == 0 {
		v.BlockSize = DefaultBlockSize
	}
	if err := CheckVolumeName(v.Name); err != nil {
		return err
	}
	if err := CheckGroupName(cmp.Or(v.Group, api.DefaultGroup)); err != nil {
		return err
	}
	if v.BlockSize != 512 && v.BlockSize != 4096 {
		return fmt.Errorf("volume %s: block size %d is neither 512 nor 4096", v.Name, v.BlockSize)
	}
	if v.Size <= 0 || int64(v.Size)%int64(v.BlockSize) != 0 {
		return fmt.Errorf("volume %s: size %d is not a positive multiple of its block size %d", v.Name, int64(v.Size), v.BlockSize)
	}
	return nil
}

// ParseDisk parses VOLUME:KIND:PLACE. PLACE may contain colons.
func ParseDisk(s string) (Disk, error) {
	part := strings.SplitN(s, ":", 3)
	if len(part) != 3 {
		return Disk{}, fmt.Errorf("disk %q: want VOLUME:KIND:PLACE, for example v:raw:/srv/v.img", s)
	}
	d := Disk{Volume: part[0], Kind: part[1], Place: part[2]}
	return d, d.check()
}

// The kinds and policies of disks.
var (
	DiskKinds    = []string{"raw", "block", "nbd"}
	DiskPolicies = []string{"refuse", "resync", "overwrite", "erase"}
)

// UnmarshalYAML implements yaml.Unmarshaler. It accepts a mapping, or a string in the syntax of
// ParseDisk.
func (d *Disk) UnmarshalYAML(n *yaml.Node) (err error) {
	if n.Kind != yaml.ScalarNode {
		type keys Disk
		return n.Decode((*keys)(d))
	}
	if *d, err = ParseDisk(n.Value); err != nil {
		return fmt.Errorf("line %d: %w", n.Line, err)
	}
	return nil
}

func (d *Disk) check() error {
	if d.Policy == "" {
		d.Policy = DiskPolicies[0]
	}

	switch {
	case d.Volume == "":
		return errors.New("disk without volume")
	case !slices.Contains(DiskKinds, d.Kind):
		return fmt.Errorf("disk of volume %s: kind %q must be one of %s", d.Volume, d.Kind, strings.Join(DiskKinds, ", "))
	case d.Place == "":
		return fmt.Errorf("disk of volume %s: no path", d.Volume)
	case !slices.Contains(DiskPolicies, d.Policy):
		return fmt.Errorf("disk of volume %s: policy %q must be one of %s", d.Volume, d.Policy, strings.Join(DiskPolicies, ", "))
	}

	return nil
}

// check validates the settings that all roles share.
func (c *Config) check() error {
	var errs []error
	for name, addr := range map[string]string{"admin": c.Admin, "listen": c.Listen, "serve_iscsi": c.ServeISCSI} {
		errs = append(errs, in(checkAddress(name, addr), name))
	}

	if !strings.HasPrefix(c.ServeNBD, unixPrefix) {
		errs = append(errs, in(checkAddress("serve_nbd", c.ServeNBD), "serve_nbd"))
	} else if _, err := ParseListeners(c.ServeNBD); err != nil {
		errs = append(errs, in(fmt.Errorf("serve_nbd: %w", err), "serve_nbd"))
	}

	if c.Scratch != "" && !filepath.IsAbs(c.Scratch) {
		errs = append(errs, in(fmt.Errorf("scratch: %q is not an absolute path", c.Scratch), "scratch"))
	}

	errs = append(errs, c.checkFrontends(), c.checkSurface(), in(c.Encryption.check(), "encryption"), in(c.S3.check(), "s3"))
	errs = append(errs, in(c.Alerts.check(), "alerts"), in(c.Pair.check(), "pair"))
	for i, p := range c.Providers {
		if checkPort(p) != nil {
			errs = append(errs, in(in(fmt.Errorf("providers: %q is not HOST:PORT, such as p1.example:8481", p), item("", i)), "providers"))
		}
	}

	errs = append(errs, c.checkGroups(), c.checkRecovery())
	for i := range c.Disks {
		errs = append(errs, in(c.Disks[i].check(), item("disks", i)))
	}

	if !slices.Contains([]string{"auto", "on", "off"}, c.AdminTLS) {
		errs = append(errs, in(fmt.Errorf("admin TLS is %q, want auto, on or off", c.AdminTLS), "admin_tls"))
	}

	if c.MinimumDays < 0 || c.MinimumDays > meta.MaxLockDays {
		errs = append(errs, in(fmt.Errorf("minimum_days is %d, want 0 to %d", c.MinimumDays, meta.MaxLockDays), "minimum_days"))
	}

	errs = append(errs, in(checkDedupScope(c.Lending), "lending"))
	if _, err := c.DiskAllowlist(); err != nil {
		errs = append(errs, in(err, "disk_places"))
	}
	if c.Data == "" {
		errs = append(errs, in(errors.New("no data directory: give --data DIR or data: in the file"), "data"))
	}
	if c.Epoch < Duration(10*time.Millisecond) {
		errs = append(errs, in(fmt.Errorf("epoch %v is shorter than 10ms", c.Epoch), "epoch"))
	}
	if c.EpochBytes < 1<<20 || c.LogBudget < 4*c.EpochBytes {
		errs = append(errs, in(fmt.Errorf("epoch bytes %v and log budget %v: want at least 1 MiB, and a log of at least four epochs", c.EpochBytes, c.LogBudget), "log_budget", "epoch_bytes"))
	}
	return c.source.locate(all(errs...), "", 0)
}

func checkAddress(name, addr string) error {
	if addr == Off {
		return nil
	}
	if err := checkPort(addr); err != nil {
		return fmt.Errorf("%s: %q is neither HOST:PORT nor off: %w", name, addr, err)
	}
	return nil
}

// checkPort checks that addr is HOST:PORT with a valid port.
func checkPort(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	return err
}

// refuse returns an error that is located at the first of keys that the file contains.
func (c *Config) refuse(text string, keys ...string) error {
	return c.source.locate(in(errors.New(text), keys...), "", 0)
}

// CheckUp validates the configuration for weir up, which runs a gateway with its own provider.
func (c *Config) CheckUp() error {
	if len(c.Providers) > 0 || c.Join != "" {
		return c.refuse(api.Step("weir up has its own provider; to use another one, run", "weir gateway --providers HOST:PORT"), "providers", "join")
	}
	return c.check()
}

// CheckGateway validates the configuration for a gateway.
func (c *Config) CheckGateway() error {
	if len(c.Providers) == 0 {
		return errors.New("a gateway needs --providers, HOST:PORT of one provider node or more")
	}
	return c.check()
}

// CheckSecondary validates the configuration for the secondary of a pair, which needs no providers.
func (c *Config) CheckSecondary() error { return c.check() }

// CheckProvider validates the configuration for a provider node.
func (c *Config) CheckProvider() error {
	switch {
	case c.Listen == Off || c.Listen == "":
		return c.refuse("a provider needs --listen HOST:PORT", "listen")
	case c.Bootstrap && c.Join != "":
		return c.refuse("--bootstrap creates a cluster and --join joins one: give one of them", "join")
	case len(c.Groups) > 0:
		return c.refuse("groups can only be configured on a gateway", "groups")
	case len(c.Volumes)+len(c.Disks)+len(c.Providers) > 0:
		return c.refuse("volumes, disks and providers can only be configured on a gateway", "volumes", "disks", "providers")
	}
	return c.check()
}
