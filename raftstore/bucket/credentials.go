package bucket

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// ErrCredentials says that there are no usable keys.
var ErrCredentials = errors.New("no keys for the bucket")

// Credentials are the keys of an account of an S3 server. They format as nothing, so that they reach no log.
type Credentials struct {
	access, secret, session string

	file string               // that has newer ones; "": none
	role credentials.Provider // that has them; nil: none
}

// NewCredentials returns keys; session may be "".
func NewCredentials(access, secret, session string) Credentials {
	return Credentials{access: access, secret: secret, session: session}
}

// String keeps the keys out of what is printed.
func (Credentials) String() string { return "(keys)" }

// GoString keeps the keys out of what is printed.
func (Credentials) GoString() string { return "(keys)" }

// Names of the environment and of the lines of a file of keys.
const (
	envAccess  = "AWS_ACCESS_KEY_ID"
	envSecret  = "AWS_SECRET_ACCESS_KEY"
	envSession = "AWS_SESSION_TOKEN"
)

// LoadCredentials reads the keys from file, or from the environment when file is "". The file has lines
// NAME=VALUE with the names of the environment (case does not matter, spaces around = neither); only its owner may read it.
func LoadCredentials(file string) (Credentials, error) {
	get := os.Getenv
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
		return nil, fmt.Errorf("%s may be read by others (mode %04o): chmod 600 it", file, mode)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	m := map[string]string{}
	for s := bufio.NewScanner(bytes.NewReader(b)); s.Scan(); {
		line := strings.TrimSpace(s.Text())
		if line == "" || line[0] == '#' || line[0] == '[' {
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		if !ok {
			return nil, fmt.Errorf("%s: a line is not NAME=VALUE", file)
		}
		m[strings.ToUpper(strings.TrimSpace(name))] = strings.TrimSpace(value)
	}
	return m, nil
}
