package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/machine/blockstat"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target"
)

// ImportVolume implements admin.Importer.
func (s *Service) ImportVolume(ctx context.Context, name string, in api.VolumeImport, report func(api.Progress)) (api.Volume, error) {
	g, err := s.groups.Find(cmp.Or(in.Group, api.DefaultGroup))
	if err != nil {
		return api.Volume{}, err
	}
	if err := config.CheckVolumeName(name); err != nil {
		return api.Volume{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	var file string
	if !strings.Contains(in.Source, "://") {
		file, _ = importer.Split(in.Source)
		if err := s.proc.CheckImage(file); err != nil {
			return api.Volume{}, err
		}
	}

	ctx, end, err := s.beginImport(ctx, g, name)
	if err != nil {
		return api.Volume{}, err
	}
	defer end()

	spec := intercept.VolumeSpec{Name: name}

	// The result of an import is stored with its job, so it must not contain the secret.
	if _, err := storeFirstRules(ctx, g, &spec, accessOfImport(in)); err != nil {
		return api.Volume{}, err
	}

	v, trims, err := s.importVolume(ctx, g, spec, in, report)
	if err != nil {
		return api.Volume{}, s.importError(err)
	}

	g.Event("info", "volume.imported", fmt.Sprintf("volume %s of %s was imported from %s; its first sync has started", name, config.Size(v.Size()), in.Source))
	out := g.Describe(v)
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() && !blockstat.Counts(file) { // the importer watches other sources itself
		out.Warning = warnIfUnchecked(g, name, file)
	}
	out.Notes = append(importMachine(ctx, g, name, in.Source), closedNote(g, v)...)

	for _, t := range trims {
		if t.Unread {
			out.Untrimmed = append(out.Untrimmed, api.Untrimmed{Kind: t.Kind, Place: t.Place, Reason: t.Doubt})
		} else {
			out.Trims = append(out.Trims, api.Trim{Kind: t.Kind, Place: t.Place, Bytes: t.Bytes, Doubt: t.Doubt})
		}
	}

	return out, nil
}

// beginImport starts the import at the group's gate, which reserves the name in all groups until
// end is called.
func (s *Service) beginImport(ctx context.Context, g *group.Group, name string) (_ context.Context, end func(), err error) {
	defer s.groups.BeginChange()()
	if err := s.groups.CheckNameFree(name, nil); err != nil {
		return nil, nil, err
	}
	return g.Gate.Begin(ctx, gate.Op{Kind: gate.Import, Subject: name})
}

// importVolume copies the source into a temporary file, and turns that into a volume once it is
// complete.
func (s *Service) importVolume(ctx context.Context, g *group.Group, spec intercept.VolumeSpec, in api.VolumeImport, report func(api.Progress)) (v *intercept.Volume, trims []importer.TrimResult, err error) {
	reportOpening := func(waiting bool) {
		if waiting {
			report(api.Progress{What: "waiting for other imports to free memory"})
		} else {
			report(api.Progress{What: "examining the source"})
		}
	}

	reportOpening(false)
	src, release, err := s.imports.Open(ctx, importer.Options{
		Format:  in.Format,
		Others:  in.Others,
		Scratch: g.Proc.Config.Data,
	}, in.Source, reportOpening)
	if err != nil {
		return nil, nil, err
	}
	defer release()
	defer func() { err = errors.Join(err, src.Close()) }()

	sectors, err := importer.SectorsOf(src)
	if err != nil {
		return nil, nil, err
	}
	if in.BlockSize == 0 {
		in.BlockSize = sectors.Size()
	}

	block := int64(in.BlockSize)
	if block != 512 && block != 4096 {
		return nil, nil, fmt.Errorf("%w: block size %d, want 512 or 4096", intercept.ErrArgument, block)
	}

	to, err := g.Path.NewImport((src.Size() + block - 1) / block * block)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()

	err = importer.Copy(ctx, to, src, func(done, total int64) {
		report(api.Progress{What: "copying", Done: done, Total: total, Unit: "bytes"})
	})
	if err == nil && in.Trim {
		report(api.Progress{What: "trimming"})
		trims, err = importer.Trim(ctx, to)
	}

	if err != nil {
		return nil, nil, err
	}
	defer s.groups.BeginChange()()

	if now, _ := s.groups.Find(g.Name); now != g {
		return nil, nil, fmt.Errorf("%w: group %s was closed during the import", api.ErrConflict, g.Name)
	}

	spec.BlockSize, spec.Import = in.BlockSize, to
	v, err = g.Path.CreateVolume(spec)
	if err == nil {
		g.RecordVolumes()
		reportSectorSize(g, v, sectors)
	}

	return v, trims, err
}

// importError converts an importer error to an API error with advice.
func (s *Service) importError(err error) error {
	if !errors.Is(err, target.ErrNoSpace) || errors.Is(err, importer.ErrSource) {
		return apierr.FromImport(err)
	}

	advice := api.Step("free space on the file system of the data directory, or adopt the image in place", "weir volume create NAME --adopt PATH")
	if s.proc.InPair() { // a pair cannot adopt an image
		advice = api.Step("free space on the file system of the data directory, or enlarge it, on both gateways; to see their free space", "weir pair status")
	}
	return api.WithAdvice(fmt.Errorf("%w: %w", api.ErrConflict, err), advice)
}
