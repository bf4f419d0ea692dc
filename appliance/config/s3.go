package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/raftstore/bucket"
)

// S3 configures the bucket in which a provider keeps its store packs. It is off if URL is empty.
// The access keys are never part of the configuration. They come from the environment
// (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY), a file or the instance's IAM role.
type S3 struct {
	URL          string   `yaml:"url"`           // http[s]://HOST[:PORT]/BUCKET[/PREFIX]
	Region       string   `yaml:"region"`        // empty: the region that the server reports
	Credentials  string   `yaml:"credentials"`   // file with the keys, mode 0600; empty: the environment
	Role         bool     `yaml:"role"`          // get the keys from the instance's role; otherwise no metadata service is contacted
	RoleEndpoint string   `yaml:"role_endpoint"` // URL of the only server to ask for the role's keys; empty: the AWS endpoints
	CAFile       string   `yaml:"ca_file"`       // PEM file with the server's CA; empty: the system's CAs
	Cache        Size     `yaml:"cache"`         // local disk space for caching reads from the bucket
	LiftAfter    Duration `yaml:"lift_after"`    // data is uploaded after this time, or when a pack is full
	LocalMax     Size     `yaml:"local_max"`     // maximum data on this node that awaits upload
}

func defaultS3() S3 {
	return S3{Cache: 1 << 30, LiftAfter: Duration(time.Minute), LocalMax: 8 << 30}
}

func (s *S3) check() error {
	switch {
	case s.URL == "":
		return nil
	case strings.Contains(s.URL, "@"):
		return in(errors.New("s3: do not put keys into the URL: give AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, or credentials: FILE"), "url")
	case s.Role && s.Credentials != "":
		return errors.New("s3: role and credentials both say where the keys come from: keep one")
	case !s.Role && s.RoleEndpoint != "":
		return errors.New("s3: role_endpoint needs role: true")
	case s.LiftAfter < Duration(time.Second):
		return in(fmt.Errorf("s3: lift_after %v is shorter than 1s", s.LiftAfter), "lift_after")
	case s.LocalMax < 64<<20:
		return in(fmt.Errorf("s3: local_max %v is less than 64M", s.LocalMax), "local_max")
	case s.Cache < 0:
		return in(errors.New("s3: cache is negative; 0 disables the cache"), "cache")
	}

	if _, err := bucket.ParseAddress(s.URL); err != nil {
		return in(fmt.Errorf("s3: %w", err), "url")
	}
	return nil
}
