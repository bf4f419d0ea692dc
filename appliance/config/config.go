package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/engine"
)

// Off is the address of a listener that is not wanted.
const Off = "off"

// Config is everything that can be set. The tag "for" lists the commands that use a field, where not all do; see Ineffective.
type Config struct {
	Data  string `yaml:"data"`  // folder for everything that is kept
	Name  string `yaml:"name"`  // of this gateway or node
	Certs string `yaml:"certs"` // folder with ca.crt, node.crt, node.key

	Memory Size `yaml:"memory"` // that the process takes at most; 0: a quarter of the machine's

	Admin    string `yaml:"admin"`     // HOST:PORT, port 0 for any, or "off"
	AdminTLS string `yaml:"admin_tls"` // auto: outside loopback; on; off
	Surface  `yaml:",inline"`
	Hosts    []string `yaml:"hosts"` // names besides addresses under which the page may be asked for

	// Gateway.
	NBD         string `yaml:"nbd" for:"gateway up"`
	ISCSI       string `yaml:"iscsi" for:"gateway up"`
	Frontends   `yaml:",inline"`
	Providers   []string `yaml:"providers" for:"gateway"` // HOST:PORT of some provider nodes
	Groups      []Group  `yaml:"groups" for:"gateway up"`
	Volumes     []Volume `yaml:"volumes" for:"gateway up"`
	Disks       []Disk   `yaml:"disks" for:"gateway up"`
	Epoch       Duration `yaml:"epoch" for:"gateway up"`       // seal at least so often
	EpochBytes  Size     `yaml:"epoch_bytes" for:"gateway up"` // seal after so much was written
	LogBudget   Size     `yaml:"log_budget" for:"gateway up"`
	Replication Switch   `yaml:"replication" for:"gateway up"`
	Writes      Writes   `yaml:"writes"` // when writes to volumes without a choice of their own are answered

	Sensitivity engine.Sensitivity `yaml:"sensitivity" for:"gateway up"` // of volumes that do not have their own
	Model       string             `yaml:"model" for:"gateway up"`       // file of the model that decides about packaging; empty: the shipped one
	IndexBytes  Size               `yaml:"index_bytes" for:"gateway up"` // memory that the index of earlier content may grow to; 0: 0.1 % of the volumes and 32 MiB, within Memory
	Takeover    bool               `yaml:"takeover" for:"gateway up"`    // take the group from another gateway

	RPO    Duration `yaml:"rpo" for:"gateway up"` // recovery point objective of groups without their own; 0: none
	Alerts Alerts   `yaml:"alerts"`               // who is told what is wrong

	Limit     string `yaml:"limit" for:"gateway up"`      // schedule of the link's limit (appliance/bandwidth); empty: none
	LimitZone string `yaml:"limit_zone" for:"gateway up"` // its time zone; empty: the machine's

	// Provider.
	Listen    string `yaml:"listen" for:"provider up"`    // HOST:PORT of the provider port
	Advertise string `yaml:"advertise" for:"provider up"` // HOST:PORT at which others reach it; as Listen when empty
	Bootstrap bool   `yaml:"bootstrap" for:"provider up"` // begin a new cluster with this node
	Join      string `yaml:"join" for:"provider"`         // HOST:PORT of a member
	Replicas  int    `yaml:"replicas" for:"provider up"`  // replication factor of a cluster begun here; 0: the default
	KeepLast  int    `yaml:"keep_last" for:"provider up"` // unnamed points kept of a new group; 0: the default, -1: all

	ScrubEvery Duration `yaml:"scrub_every" for:"provider up"` // how long after a scrub the node begins one by itself; 0: never

	Encryption Encryption `yaml:"encryption" for:"provider up"` // of packs at rest
	Lending    string     `yaml:"lending"`                      // whose content is borrowed instead of sent: cluster, gateway or off
	S3         S3         `yaml:"s3" for:"provider up"`         // where store packs end up

	DiskPlaces []string `yaml:"disk_places" for:"provider up"` // folders, devices and NBD servers that may take disks; empty: any

	ServeNBD   string `yaml:"serve_nbd" for:"provider"`   // HOST:PORT at which a provider serves its clones
	ServeISCSI string `yaml:"serve_iscsi" for:"provider"` // the same over iSCSI

	source source
}

// Volume is a volume to open, or to make when there is none of the name.
type Volume struct {
	Name      string `yaml:"name"`
	Group     string `yaml:"group,omitempty"` // in which it is made; empty: main
	Size      Size   `yaml:"size"`
	BlockSize int    `yaml:"block_size"`
}

// Disk is a destination disk to add when the volume does not have it yet.
type Disk struct {
	Volume string `yaml:"volume"`
	Kind   string `yaml:"kind"`
	Place  string `yaml:"place"`
	Node   string `yaml:"node"`
	Policy string `yaml:"policy"`
}

// Default returns the configuration before file and flags.
func Default() Config {
	return Config{
		Admin: "127.0.0.1:8480", AdminTLS: "auto", NBD: "127.0.0.1:10809", ISCSI: "127.0.0.1:3260", Listen: "127.0.0.1:8481",
		Epoch: Duration(time.Second), EpochBytes: 64 << 20, LogBudget: 4 << 30, Replication: true, Writes: WritesStable,
		ServeNBD: Off, ServeISCSI: Off, Lending: "cluster", Encryption: Encryption{NewPacks: true}, S3: defaultS3(),
		ScrubEvery: Duration(7 * 24 * time.Hour),
		Frontends:  Frontends{NBDTLS: Off},
	}
}

// DefaultBlockSize is the logical block of a volume that does not name one: what every client and guest boots from.
const DefaultBlockSize = 512

var volumeName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)

// CheckVolumeName refuses names that do not fit export names, iSCSI names and file names alike.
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

// UnmarshalYAML implements yaml.Unmarshaler: a volume is written with its keys, or in one word as for the flag.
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

// ParseDisk reads VOLUME:KIND:PLACE; the place may hold colons.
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
	DiskPolicies = []string{"refuse", "resync", "overwrite"}
)

// UnmarshalYAML implements yaml.Unmarshaler: a disk is written with its keys, or in one word as for the flag.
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
		return fmt.Errorf("disk of volume %s: kind %q is none of %s", d.Volume, d.Kind, strings.Join(DiskKinds, ", "))
	case d.Place == "":
		return fmt.Errorf("disk of volume %s: no place", d.Volume)
	case !slices.Contains(DiskPolicies, d.Policy):
		return fmt.Errorf("disk of volume %s: policy %q is none of %s", d.Volume, d.Policy, strings.Join(DiskPolicies, ", "))
	}
	return nil
}

// check looks at what every role needs.
func (c *Config) check() error {
	var errs []error
	for name, addr := range map[string]string{"admin": c.Admin, "listen": c.Listen,
		"serve_nbd": c.ServeNBD, "serve_iscsi": c.ServeISCSI} {
		errs = append(errs, in(checkAddress(name, addr), name))
	}
	errs = append(errs, c.checkFrontends(), c.checkSurface(), in(c.Encryption.check(), "encryption"), in(c.S3.check(), "s3"))
	errs = append(errs, in(c.Alerts.check(), "alerts"))
	for i, p := range c.Providers {
		if checkPort(p) != nil {
			errs = append(errs, in(in(fmt.Errorf("providers: %q is not HOST:PORT, such as p1.example:8481", p), item("", i)), "providers"))
		}
	}
	errs = append(errs, c.checkGroups())
	for i := range c.Disks {
		errs = append(errs, in(c.Disks[i].check(), item("disks", i)))
	}
	if !slices.Contains([]string{"auto", "on", "off"}, c.AdminTLS) {
		errs = append(errs, in(fmt.Errorf("admin TLS is %q, want auto, on or off", c.AdminTLS), "admin_tls"))
	}
	errs = append(errs, in(checkLending(c.Lending), "lending"))
	if _, err := c.Places(); err != nil {
		errs = append(errs, in(err, "disk_places"))
	}
	if c.Data == "" {
		errs = append(errs, in(errors.New("no data folder: give --data DIR or data: in the file"), "data"))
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

// checkPort looks whether addr is HOST:PORT with a port that can be.
func checkPort(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	return err
}

// refuse is an error in the first of keys that the file has.
func (c *Config) refuse(text string, keys ...string) error {
	return c.source.locate(in(errors.New(text), keys...), "", 0)
}

// CheckUp looks at a gateway with its own provider.
func (c *Config) CheckUp() error {
	if len(c.Providers) > 0 || c.Join != "" {
		return c.refuse("weir up brings its own provider; use weir gateway --providers for another one", "providers", "join")
	}
	return c.check()
}

// CheckGateway looks at a gateway.
func (c *Config) CheckGateway() error {
	if len(c.Providers) == 0 {
		return errors.New("a gateway needs --providers, HOST:PORT of one provider node or more")
	}
	return c.check()
}

// CheckProvider looks at a provider node.
func (c *Config) CheckProvider() error {
	switch {
	case c.Listen == Off || c.Listen == "":
		return c.refuse("a provider needs --listen HOST:PORT", "listen")
	case c.Bootstrap && c.Join != "":
		return c.refuse("--bootstrap begins a cluster and --join enters one: give one of them", "join")
	case len(c.Groups) > 0:
		return c.refuse("groups are a gateway's to configure", "groups")
	case len(c.Volumes)+len(c.Disks)+len(c.Providers) > 0:
		return c.refuse("volumes, disks and providers are a gateway's to configure", "volumes", "disks", "providers")
	}
	return c.check()
}
