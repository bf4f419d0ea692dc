package meta

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	"github.com/weirstor/weir/replicate/rpc"
)

// Limits on the documents of recovery plans.
const (
	MaxPlanDocuments = 4096
	MaxDocumentBytes = 2 << 20
)

// PlanKeyPrefix begins the key of a plan itself, as opposed to the records of its runs. Only plans
// survive the loss of Raft's state.
const PlanKeyPrefix = "plan/"

// Plans holds the recovery plans and the records of their runs. They are documents by key, whose
// content only the nodes' plan service reads. A Plans is immutable, so a copy may be used without
// the State's lock.
type Plans struct {
	version   uint64
	documents map[string]string
}

// Version returns a number that grows with every change.
func (p Plans) Version() uint64 { return p.version }

// Get returns a document, or "" if there is none.
func (p Plans) Get(key string) string { return p.documents[key] }

// Keys returns the keys that have the prefix, sorted.
func (p Plans) Keys(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.documents)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

// withoutRuns returns only the documents that survive the loss of Raft's state.
func (p Plans) withoutRuns() Plans {
	p.documents = maps.Clone(p.documents)
	maps.DeleteFunc(p.documents, func(key, _ string) bool { return !strings.HasPrefix(key, PlanKeyPrefix) })
	return p
}

// newestPlans returns the plans that a recovery uses.
func newestPlans(states []*State) (newest Plans) {
	for _, s := range states {
		if s.Plans.version > newest.version {
			newest = s.Plans
		}
	}
	return newest.withoutRuns()
}

// DocumentChange replaces one document. An absent document counts as an empty one.
type DocumentChange struct {
	Key    string
	Before [sha256.Size]byte // the hash that the document must have
	Data   string            // empty deletes the document
}

// ChangePlans changes several documents atomically, unless one of them is not as expected. The
// command is idempotent.
type ChangePlans struct{ Changes []DocumentChange }

func (*ChangePlans) Kind() Kind { return KindChangePlans }

func (m *ChangePlans) code(c *coder) {
	list(c, &m.Changes, MaxPlanDocuments, 2+sha256.Size, func(d *DocumentChange) {
		c.text(&d.Key, MaxTextBytes)
		c.fixed(d.Before[:])
		c.text(&d.Data, MaxDocumentBytes)
	})
}

func (m *ChangePlans) apply(s *State, _ uint64) Result {
	if !slices.ContainsFunc(m.Changes, func(d DocumentChange) bool { return s.Plans.Get(d.Key) != d.Data }) {
		return Result{}
	}

	next := cloneMap(s.Plans.documents)
	for _, d := range m.Changes {
		if sha256.Sum256([]byte(next[d.Key])) != d.Before {
			return refuse(rpc.ErrExists, "another version of %s", d.Key)
		}
		if next[d.Key] = d.Data; d.Data == "" {
			delete(next, d.Key)
		}
	}

	if len(next) > MaxPlanDocuments {
		return refuse(rpc.ErrFull, "%d plans and runs", MaxPlanDocuments)
	}
	if slices.ContainsFunc(m.Changes, func(d DocumentChange) bool { return strings.HasPrefix(d.Key, PlanKeyPrefix) }) {
		s.metadataVersion++
	}

	s.Plans = Plans{s.Plans.version + 1, next}
	return Result{}
}

func (p *Plans) writeRecords(e *recordWriter) {
	if p.version > 0 {
		e.record(recordPlans, func(c *coder) { c.uvarint(&p.version) })
	}
	for _, key := range p.Keys("") {
		data := p.documents[key]
		e.record(recordPlanDocument, func(c *coder) { codeDocument(c, &key, &data) })
	}
}

// readRecord reads what writeRecords wrote, into Plans that nobody else has yet.
func (p *Plans) readRecord(typ byte, c *coder) {
	if typ == recordPlans {
		c.uvarint(&p.version)
		return
	}
	var key, data string
	codeDocument(c, &key, &data)
	if p.documents == nil {
		p.documents = map[string]string{}
	}
	p.documents[key] = data
}

func codeDocument(c *coder, key, data *string) {
	c.text(key, MaxTextBytes)
	c.text(data, MaxDocumentBytes)
}
