package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/target/errkind"
)

func (s *Service) versions() (api.SystemVersions, error) {
	env, err := s.Boot.Env()
	v := api.SystemVersions{Running: s.Boot.Running(), Next: cmp.Or(env.Next, env.Current), Previous: env.Previous}
	confirmed := v.Running == env.Current || v.Running == env.Previous
	v.OnTrial = s.Boot.OnTrial() && !confirmed
	if refusal := s.Boot.CheckRollback(env); refusal != nil && env.Previous != "" {
		v.RollbackRefusal = refusal.Error()
	}
	return v, err
}

func (s *Service) installUpdate(ctx context.Context, in calls.InstallUpdateIn) (_ api.SystemVersions, err error) {
	if err := s.begin("the installation of an update"); err != nil {
		return api.SystemVersions{}, err
	}
	defer s.end()

	if v, err := s.versions(); err == nil && v.Previous == v.Running {
		return v, api.Advise(fmt.Errorf("%w: a rollback is pending", api.ErrConflict), "cancel it, or restart the appliance first")
	}

	agreed := slots.Overrides{Unsigned: in.Unsigned, Older: in.Older}
	if in.DryRun {
		err = s.Boot.Check(in.Body, agreed)
	} else {
		_, err = s.Boot.Install(ctx, in.Body, agreed)
	}

	if err != nil {
		return api.SystemVersions{}, explainBootError(err)
	}
	return s.versions()
}

func explainBootError(err error) error {
	invalid := fmt.Errorf("%w: %w", api.ErrInvalid, err)
	switch {
	case errors.Is(err, errkind.Conflict), errors.Is(err, errkind.NotFound):
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	case errors.Is(err, slots.ErrUnsigned):
		return api.At("unsigned", api.Advise(invalid, "if you trust its source, allow a file without a trusted signature"))
	case errors.Is(err, slots.ErrOlder):
		return api.At("older", api.Advise(invalid, "to install it anyway, allow an older version"))
	case errors.Is(err, slots.ErrTooLarge):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrTooLarge, err), "deploy the new image, and attach this appliance's data disk to it")
	case errors.Is(err, slots.ErrUpdate):
		return api.Advise(invalid, "the running version is unchanged; upload a complete copy of the file weir.update")
	}

	return err
}

func (s *Service) rollBack(ctx context.Context, _ calls.None) (api.SystemVersions, error) {
	if err := s.begin("a rollback"); err != nil {
		return api.SystemVersions{}, err
	}
	defer s.end()
	if _, err := s.Boot.Rollback(ctx); err != nil {
		return api.SystemVersions{}, explainBootError(err)
	}
	return s.versions()
}
