package bucket

import (
	"errors"
	"fmt"

	"github.com/minio/minio-go/v7"
)

// ErrNoBucket is the ErrRefused of a server that has no bucket of the name.
var ErrNoBucket = fmt.Errorf("%w: there is no bucket", ErrRefused)

// ClockRefused reports whether the server has refused a request because its clock and this machine's are too far apart.
func ClockRefused(err error) bool {
	var r minio.ErrorResponse
	return errors.As(err, &r) && r.Code == "RequestTimeTooSkewed"
}
