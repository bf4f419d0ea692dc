package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/raftstore/bucket"
)

// S3 says in which bucket a provider keeps its store packs. Off while URL is empty. The keys of the account are never part
// of the settings: they come from the environment (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY), from a file, or from the machine's role.
type S3 struct {
	URL          string   `yaml:"url"`           // http[s]://HOST[:PORT]/BUCKET[/PREFIX]
	Region       string   `yaml:"region"`        // the one that the server names when empty
	Credentials  string   `yaml:"credentials"`   // file with the keys, mode 0600; the environment when empty
	Role         bool     `yaml:"role"`          // the keys are those of the machine's role; nobody is asked for them otherwise
	RoleEndpoint string   `yaml:"role_endpoint"` // URL of the only server that is asked for them; those of AWS when empty
	CAFile       string   `yaml:"ca_file"`       // certificates of the server's authority, PEM; those of the system when empty
	Cache        Size     `yaml:"cache"`         // of local disk, for what was read from the bucket
	LiftAfter    Duration `yaml:"lift_after"`    // content goes to the bucket after this time, or when a pack is full
	LocalMax     Size     `yaml:"local_max"`     // content that may wait on this node for the bucket
}

func defaultS3() S3 {
	return S3{Cache: 1 << 30, LiftAfter: Duration(time.Minute), LocalMax: 8 << 30}
}

func (s *S3) check() error {
	switch {
	case s.URL == "":
		return nil
	case strings.Contains(s.URL, "@"):
		return in(errors.New("s3: keys do not belong into the URL: give AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, or credentials: FILE"), "url")
	case s.Role && s.Credentials != "":
		return errors.New("s3: role and credentials both say where the keys come from: keep one")
	case !s.Role && s.RoleEndpoint != "":
		return errors.New("s3: role_endpoint needs role: true")
	case s.LiftAfter < Duration(time.Second):
		return in(fmt.Errorf("s3: lift_after %v is shorter than 1s", s.LiftAfter), "lift_after")
	case s.LocalMax < 64<<20:
		return in(fmt.Errorf("s3: local_max %v is less than 64M", s.LocalMax), "local_max")
	case s.Cache < 0:
		return in(errors.New("s3: cache is negative; 0 keeps nothing"), "cache")
	}
	if _, err := bucket.ParseAddress(s.URL); err != nil {
		return in(fmt.Errorf("s3: %w", err), "url")
	}
	return nil
}
