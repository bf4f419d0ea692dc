package vm

import (
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// domainRecord is the gateway's own copy of a VM's stored domain. Unlike that in a recovery point,
// the cluster cannot have changed it.
type domainRecord struct {
	Domain string `json:"domain"`
}

func domainFile(dir string) recordfile.File {
	return recordfile.File(filepath.Join(dir, "domain.json"))
}

// KnownDomain returns the stored domain of the latest round of the Source in dir, or "" if it is
// missing or damaged.
func KnownDomain(dir string) string {
	var r domainRecord
	if object, err := domainFile(dir).Read(); err != nil || domainFile(dir).Decode(object, &r) != nil {
		return ""
	}
	return r.Domain
}

func recordDomain(files durable.Files, dir, stored string) error {
	_, _ = domainFile(dir).Load(files, func(string) {}) // this repairs one damaged copy, and the write below repairs both
	if stored == "" || stored == KnownDomain(dir) {
		return nil
	}
	return domainFile(dir).Write(files, domainRecord{stored})
}
