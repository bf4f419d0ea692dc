package pair

import (
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/crc32c"
)

// savedDir, in Options.Dir, holds the small files and the log records that a resync has replaced on
// the partner.
const savedDir = "saved"

// save durably stores the partner's content of a file. The name depends on the content, so a
// repeated resync adds no copy.
func (s *Supervisor) save(path string, content []byte) (saved string, err error) {
	saved = filepath.Join(s.opt.Dir, savedDir, fmt.Sprintf("%08x", crc32c.Sum(content)), path)
	var files durable.Files
	err = files.MkdirAll(filepath.Dir(saved))
	if err == nil {
		err = files.Replace(saved, content)
	}
	if err != nil {
		return "", fmt.Errorf("saving the partner's version of %s: %w", path, err)
	}
	return saved, nil
}

func (s *Supervisor) saveFile(path string, content []byte) error {
	saved, err := s.save(path, content)
	if err == nil {
		s.opt.Event("warning", "pair.saved", fmt.Sprintf("%s had another version of %s, which was saved on this gateway as %s. That is expected if the file "+
			"was changed while the pair was not in sync; otherwise see %s", s.seen.Load().state.Partner.Name, path, saved, api.RunbookOf(api.RuleNotPaired)))
	}
	return err
}

// saveDropped implements mirror.Options.SaveDropped.
func (s *Supervisor) saveDropped(path string, segment []byte, synced bool) error {
	saved, err := s.save(path, segment)
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	other, dir := s.state.Partner.Name, filepath.Dir(path)
	if !synced {
		s.opt.Event("info", "pair.saved", fmt.Sprintf("the log of %s ended with writes to %s that this gateway does not have. That is expected for writes "+
			"that were in progress during a takeover, which hosts repeat. They were saved on this gateway as %s", other, dir, saved))
		return nil
	}

	s.noteLost(dir)
	s.opt.Event("error", "pair.writes_lost", fmt.Sprintf("this gateway had lost the end of the write log in %s when it started without %s, so acknowledged "+
		"writes are missing from the volumes. They were saved as %s; see %s", dir, other, saved, api.RunbookOf(api.RuleNotPaired)))
	return nil
}
