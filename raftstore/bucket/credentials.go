package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/target/textfile"
)

// ErrCredentials means that no usable credentials were found.
var ErrCredentials = errors.New("no keys for the bucket")

// Credentials are the access keys of an S3 account. Formatting them hides their values, so that
// they never reach a log.
type Credentials struct {
	access, secret, session string

	file string               // file from which to refresh the keys; "" if none
	role credentials.Provider // role provider that supplies the keys; nil if none
}

// String keeps the keys out of what is printed.
func (Credentials) String() string { return "(keys)" }

// GoString keeps the keys out of what is printed.
func (Credentials) GoString() string { return "(keys)" }

// Names of the environment variables, which are also used in a credentials file.
const (
	envAccess  = "AWS_ACCESS_KEY_ID"
	envSecret  = "AWS_SECRET_ACCESS_KEY"
	envSession = "AWS_SESSION_TOKEN"
	envProfile = "AWS_PROFILE"
)

// LoadCredentials reads credentials from file, or from the environment if file is "". The file sets
// the same variables, in any form that textfile.Variables reads. Among several profiles, the one
// that AWS_PROFILE names counts, or else "default". Only the file's owner may have access to it.
func LoadCredentials(file string) (Credentials, error) {
	get := func(name string) string { return textfile.Unquote(os.Getenv(name)) }
	where := "the environment"
	if file != "" {
		m, err := readKeys(file)
		if err != nil {
			return Credentials{}, fmt.Errorf("%w: %w", ErrCredentials, err)
		}
		get, where = func(name string) string { return m[name] }, file
	}

	c := Credentials{access: get(envAccess), secret: get(envSecret), session: get(envSession)}
	if c.access == "" || c.secret == "" {
		return Credentials{}, fmt.Errorf("%w: %s and %s must be set in %s; for those of the machine's role set s3.role", ErrCredentials, envAccess, envSecret, where)
	}
	return c, nil
}

func readKeys(file string) (map[string]string, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return nil, fmt.Errorf("%s may be read by others (mode %04o); %s", file, mode, shell.Step("run", "chmod 600 "+shell.Word(file)))
	}

	b, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}

	profiles, err := textfile.Variables(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}

	maps.DeleteFunc(profiles, func(_ string, keys map[string]string) bool { return keys[envAccess]+keys[envSecret] == "" })
	names, chosen := slices.Sorted(maps.Keys(profiles)), cmp.Or(os.Getenv(envProfile), textfile.DefaultProfile)
	if len(names) == 1 {
		chosen = names[0]
	}

	if len(names) > 1 && profiles[chosen] == nil {
		return nil, fmt.Errorf("%s has the profiles %s, but not %s; set %s for the daemon, or keep only one profile in the file",
			file, strings.Join(names, ", "), chosen, envProfile)
	}

	return profiles[chosen], nil
}
