package estimate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/classify/trace"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
)

const (
	// payloadShare is the part of a link's speed that Ethernet, IP, TCP and TLS leave for packs.
	payloadShare = 0.95

	leafBytes = 8 // a gateway stores one hash for each block

	// A node compresses like the survey, but large recovery points take up to a quarter more at first.
	// It also describes each block in its packs and its index, and has logs of a fixed size.
	storeFactor         = 1.25
	storeBytesPerBlock  = 24
	storeBytesOfOwnLogs = 96 << 20
)

// DiskOptions are the parameters of Disks.
type DiskOptions struct {
	Options
	Watch       time.Duration // for which the writes to block devices are counted
	Format      string        // of the images; "": detected
	WithBacking bool          // accept an image that refers to other files
	Libvirt     string        // URI of the daemon that has the VMs; "": the system's
}

// Forecast is what some disks need to come under Weir's protection. Sizes are in bytes.
type Forecast struct {
	Disks       []Disk  `json:"disks"`
	Data        int64   `json:"data_bytes"`   // without holes and zeroes
	Rough       bool    `json:"rough"`        // few samples had data, so the error may exceed a quarter
	ReadSeconds float64 `json:"read_seconds"` // to read the disks once, as an import does before the first copy
	Space       Space   `json:"space"`

	Writes *Writes    `json:"writes,omitempty"` // nil if no disk has counters
	Links  []LinkPlan `json:"links"`
}

// Disk is one of the disks of a Forecast.
type Disk struct {
	Source  string `json:"source"`
	Size    int64  `json:"size_bytes"`
	Watched bool   `json:"watched"` // its writes were counted
}

// Space is the disk space after the first copy, without the history of later changes.
type Space struct {
	Imported     int64 `json:"gateway_imported_bytes"` // at the gateway, if the disks are copied
	Adopted      int64 `json:"gateway_adopted_bytes"`  // at the gateway, if they stay where they are
	WriteLog     int64 `json:"write_log_bytes"`        // the default limit, in addition to either
	StandbyDisks int64 `json:"standby_disk_bytes"`     // as sparse files
	Store        int64 `json:"store_bytes"`            // on each node that has a replica
}

// Writes describes the writes to the watched disks.
type Writes struct {
	Seconds float64 `json:"seconds"`
	Bytes   int64   `json:"bytes"`
}

// LinkPlan is the part of a Forecast that depends on the link.
type LinkPlan struct {
	Name       string     `json:"link"`
	Wire       int64      `json:"wire_bytes"`
	Seconds    float64    `json:"first_copy_seconds"` // if the link carries nothing else
	Bottleneck Bottleneck `json:"bottleneck"`

	Bound *WriteBound `json:"with_writes,omitempty"` // nil if no disk has counters
}

// Bottleneck is what limits the speed of a first copy.
type Bottleneck string

// The bottlenecks.
const (
	ByLink       Bottleneck = "link"
	ByDisks      Bottleneck = "disks"
	ByProcessors Bottleneck = "processors"
)

// WriteBound is the worst case for the watched writes, in which packaging saves nothing.
type WriteBound struct {
	Load       float64 `json:"load"`     // the share of the link that the writes take; may exceed 1
	KeepsUp    bool    `json:"keeps_up"` // the load is below 1, and the lag within the objective
	LagMax     float64 `json:"lag_max_seconds"`
	SecondsMax float64 `json:"first_copy_max_seconds"` // 0 if the writes alone fill the link
}

// Disks samples the given files, block devices, NBD exports and VMs, which may be in use, and
// predicts their first copy over each link. It writes to none of them.
func Disks(ctx context.Context, names, links []string, opt DiskOptions) (out Forecast, err error) {
	speeds, err := parseLinks(links)
	if err != nil {
		return out, err
	}
	if opt.Interval <= 0 || opt.Watch < 0 {
		return out, fmt.Errorf("%w: an epoch of %v, for %v; both must be positive", api.ErrInvalid, opt.Interval, opt.Watch)
	}

	sources, err := opt.locate(ctx, names)
	if err != nil {
		return out, err
	}

	var disks []importer.Source
	var devices []uint64
	for _, source := range sources {
		disk, openErr := source.open(ctx)
		if openErr != nil {
			return out, openErr
		}
		defer func() { err = errors.Join(err, disk.Close()) }()

		device, counted := countedDevice(source.name)
		if counted {
			devices = append(devices, device)
		}

		disks = append(disks, disk)
		out.Disks = append(out.Disks, Disk{Source: source.name, Size: disk.Size(), Watched: counted})
	}

	// The writes are counted while the samples are read, so that the two times do not add up.
	var epochs []trace.Epoch
	work, workCtx := errgroup.WithContext(ctx)
	work.Go(func() error { return out.addFirstCopy(workCtx, disks, speeds, defaultLimits) })
	if len(devices) > 0 {
		work.Go(func() (err error) {
			epochs, err = watchWrites(workCtx, devices, opt.Watch, opt.Interval)
			return err
		})
	}
	if err := work.Wait(); err != nil {
		return out, err
	}

	for i, name := range links {
		out.Links[i].Name = name
	}
	if len(epochs) > 0 {
		out.addWrites(epochs, speeds, opt.Options)
	}
	return out, nil
}

// payloadRate returns the bytes of packs that the link carries in a second.
func (l Link) payloadRate() float64 { return float64(l) * payloadShare / 8 }

// addFirstCopy samples the disks, and sets the sizes and one item of f.Links for each link.
func (f *Forecast) addFirstCopy(ctx context.Context, disks []importer.Source, links []Link, limit limits) error {
	found, err := takeSurvey(ctx, disks, limit)
	if err != nil {
		return err
	}

	if f.ReadSeconds, err = found.cells.secondsToRead(limit); err != nil {
		return err
	}

	var efforts []codec.Effort
	for _, link := range links {
		if effort := replicate.FirstSyncEffort(link.payloadRate()); !slices.Contains(efforts, effort) {
			efforts = append(efforts, effort)
		}
	}

	measured, err := found.calibrate(ctx, efforts, limit)
	if err != nil {
		return err
	}

	f.Data = found.total(func(c cellSample) int64 { return c.data })
	f.Rough = found.rough()
	f.Space = spaceFor(found)

	// Reading, packaging and sending overlap, so the slowest of them decides.
	price := found.totalPrice()
	for _, link := range links {
		wire, packaging := measured.extrapolate(replicate.FirstSyncEffort(link.payloadRate()), price)
		plan := LinkPlan{Wire: wire, Seconds: float64(wire) / link.payloadRate(), Bottleneck: ByLink}
		plan.limitBy(ByProcessors, packaging)
		plan.limitBy(ByDisks, f.ReadSeconds) // the empty parts of a device must be read too
		f.Links = append(f.Links, plan)
	}

	return nil
}

func (p *LinkPlan) limitBy(stage Bottleneck, seconds float64) {
	if seconds > p.Seconds {
		p.Seconds = seconds
		p.Bottleneck = stage
	}
}

func spaceFor(found *survey) Space {
	occupied := found.total(func(cellSample) int64 { return cellBytes })
	data := found.total(func(c cellSample) int64 { return c.data })
	packs := storeFactor * float64(found.total(func(c cellSample) int64 { return c.stored }))

	return Space{
		Imported:     occupied + occupied/leaf.BlockSize*leafBytes,
		Adopted:      found.cells.count * cellBytes / leaf.BlockSize * leafBytes,
		WriteLog:     int64(config.Default().LogBudget),
		StandbyDisks: data,
		Store:        int64(packs) + data/leaf.BlockSize*storeBytesPerBlock + storeBytesOfOwnLogs,
	}
}

// addWrites adds the worst case for the epochs, of which there is at least one, to each link.
func (f *Forecast) addWrites(epochs []trace.Epoch, links []Link, opt Options) {
	f.Writes = &Writes{Seconds: float64(len(epochs)) * opt.Interval.Seconds()}
	for _, e := range epochs {
		f.Writes.Bytes += e.Host
	}

	for i, link := range links {
		plan := &f.Links[i]
		lags := run(epochs, link*payloadShare, opt, func(e *trace.Epoch) int64 { return e.Host }).lags
		bound := &WriteBound{
			Load:   float64(f.Writes.Bytes) / f.Writes.Seconds / link.payloadRate(),
			LagMax: slices.Max(lags),
		}

		if bound.Load < 1 {
			bound.KeepsUp = opt.Objective <= 0 || bound.LagMax <= opt.Objective.Seconds()
			bound.SecondsMax = max(plan.Seconds, float64(plan.Wire)/link.payloadRate()/(1-bound.Load))
		}
		plan.Bound = bound
	}
}
