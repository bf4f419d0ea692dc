package bucket

import (
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Account selects the source of a bucket's credentials. The zero value uses the environment. No
// metadata service is contacted unless Role is set: missing credentials are an error, never a
// reason to fall back to the machine's role.
type Account struct {
	File         string // a file in the format of LoadCredentials; read again for each call
	Role         bool   // use the role of the EC2 instance, ECS task or web identity
	RoleEndpoint string // URL of the only server to ask for role credentials; "" uses the AWS defaults
}

// Credentials returns the account's credentials, which refresh themselves when the file or role
// changes. It makes no network call. Its errors wrap ErrCredentials.
func (a Account) Credentials() (Credentials, error) {
	if !a.Role {
		c, err := LoadCredentials(a.File)
		c.file = a.File
		return c, err
	}

	only, err := url.Parse(a.RoleEndpoint)
	if err != nil || a.RoleEndpoint != "" && (only.Host == "" || only.Scheme != "http" && only.Scheme != "https") {
		return Credentials{}, fmt.Errorf("%w: role_endpoint is not of the form http[s]://HOST[:PORT]", ErrCredentials)
	}

	t := &http.Transport{
		DisableKeepAlives: true,
		Proxy: func(r *http.Request) (*url.URL, error) {
			switch {
			case only.Host != "" && r.URL.Host != only.Host: // the environment or a redirect names another host
				return nil, fmt.Errorf("%s is not the role_endpoint", r.URL.Host)
			case r.URL.Scheme == "http": // a metadata service; a proxy would reach that of another machine
				return nil, nil
			}
			return http.ProxyFromEnvironment(r)
		},
	}

	if only.Path == "/" {
		only.Path = ""
	}
	return Credentials{role: &credentials.IAM{Endpoint: only.String(), Client: &http.Client{Transport: t, Timeout: roleTimeout}}}, nil
}

const (
	roleTimeout = 10 * time.Second // for one request for credentials
	rolePause   = time.Second      // minimum interval between requests
	roleRetry   = time.Minute      // interval after a failed request, while the old credentials are still accepted
)

// keyring supplies the current credentials to the S3 client. If it cannot get new ones, for example
// because the file is being rewritten or the metadata service is busy, it supplies the previous
// ones, which may still be valid.
type keyring struct {
	from Credentials

	mu      sync.Mutex
	keys    credentials.Value
	err     error     // error of the latest refresh
	asked   time.Time // when the role's credentials were last requested
	refused bool      // the server has rejected the credentials since then
}

var _ credentials.Provider = (*keyring)(nil)

func (c Credentials) value() credentials.Value {
	return credentials.Value{
		AccessKeyID:     c.access,
		SecretAccessKey: c.secret,
		SessionToken:    c.session,
		SignerType:      credentials.SignatureV4,
	}
}

// IsExpired makes the client call Retrieve before each request, unless the credentials are static.
func (k *keyring) IsExpired() bool { return k.from.file != "" || k.from.role != nil }

func (k *keyring) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

func (k *keyring) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	k.mu.Lock()
	defer k.mu.Unlock()

	switch {
	case k.from.file != "":
		var now Credentials
		if now, k.err = LoadCredentials(k.from.file); k.err == nil {
			k.keys = now.value()
		}
	case k.from.role != nil && k.dueLocked():
		now, err := k.from.role.RetrieveWithCredContext(cc)
		if k.asked, k.refused = time.Now(), false; err != nil {
			k.err = fmt.Errorf("%w: from the role of the machine: %w", ErrCredentials, err)
		} else {
			k.keys, k.err = now, nil
		}
	}

	if k.keys.AccessKeyID == "" {
		return k.keys, k.err
	}
	return k.keys, nil
}

// dueLocked reports whether it is time to request the role's credentials again.
func (k *keyring) dueLocked() bool {
	since := time.Since(k.asked)
	switch {
	case since < rolePause:
		return false
	case k.refused || k.keys.AccessKeyID == "":
		return true
	}
	return k.from.role.IsExpired() && (k.err == nil || since > roleRetry)
}

// refuse records that the server rejected the credentials, and returns the error of the latest
// refresh, if any.
func (k *keyring) refuse() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refused = true
	return k.err
}
