package bucket

import (
	"errors"
	"fmt"

	"github.com/minio/minio-go/v7"
)

// ErrNoBucket means that the server has no bucket with the configured name. It wraps ErrRefused.
var ErrNoBucket = fmt.Errorf("%w: there is no bucket", ErrRefused)

// IsClockSkew reports whether the server has refused a request because its clock and this machine's
// are too far apart.
func IsClockSkew(err error) bool {
	var r minio.ErrorResponse
	return errors.As(err, &r) && r.Code == "RequestTimeTooSkewed"
}
