package bucket

import (
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Account says where the keys for a bucket come from. The zero value is the environment. Nobody is asked for keys unless Role is set:
// keys that are missing are an error, and never a reason to act as the machine.
type Account struct {
	File         string // as LoadCredentials reads it; read again for each call
	Role         bool   // those of the machine's role: of an EC2 instance, an ECS task, or a web identity
	RoleEndpoint string // URL of the only server that is asked for them; "": those that AWS's own tools ask
}

// Credentials returns the keys of the account, which follow its changes. It makes no call. ErrCredentials.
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
	t := &http.Transport{DisableKeepAlives: true, Proxy: func(r *http.Request) (*url.URL, error) {
		switch {
		case only.Host != "" && r.URL.Host != only.Host: // the environment or a redirect names another
			return nil, fmt.Errorf("%s is not the role_endpoint", r.URL.Host)
		case r.URL.Scheme == "http": // a metadata service; through a proxy it would be that of another machine
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}}
	if only.Path == "/" {
		only.Path = ""
	}
	return Credentials{role: &credentials.IAM{Endpoint: only.String(), Client: &http.Client{Transport: t, Timeout: roleTimeout}}}, nil
}

const (
	roleTimeout = 10 * time.Second // of one request for keys
	rolePause   = time.Second      // between two of them, at least
	roleRetry   = time.Minute      // after one that failed, while the keys of before are taken
)

// keyring gives the S3 client the keys of now. While new ones can not be had it gives those of before, which may still be good: a
// file is written at this moment, a metadata service is busy.
type keyring struct {
	from Credentials

	mu      sync.Mutex
	keys    credentials.Value
	err     error     // why they may not be the newest
	asked   time.Time // for those of the role
	refused bool      // since then
}

var _ credentials.Provider = (*keyring)(nil)

func (c Credentials) value() credentials.Value {
	return credentials.Value{AccessKeyID: c.access, SecretAccessKey: c.secret, SessionToken: c.session, SignerType: credentials.SignatureV4}
}

// IsExpired has the client ask before each call, unless the keys can not change.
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

// dueLocked reports whether the role is to be asked for keys.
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

// refuse notes that the server does not take the keys, and returns why there are no newer ones, if there is a reason.
func (k *keyring) refuse() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refused = true
	return k.err
}
