package apierr

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/transfer/importer"
)

// FromImport converts an error from reading a disk image to an API error with advice.
func FromImport(err error) error {
	switch {
	case errors.Is(err, importer.ErrTool):
		return api.Unsupported(err)
	case errors.Is(err, importer.ErrBusy):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "shut down whatever uses it, or import a snapshot of it")
	case errors.Is(err, importer.ErrExternalFiles):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "if you trust the image, add --with-backing to read those files too; or merge them into one image first, with qemu-img convert")
	case errors.Is(err, importer.ErrUnresponsive):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrUnavailable, err), "restart the source's server, and run the command again")
	case errors.Is(err, importer.ErrSource):
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	return FromVolume(err)
}
