package raftdisk

import (
	"errors"
	"fmt"
	"path/filepath"
)

// The keys under which Raft stores its vote. It writes the term first.
const (
	voteTerm      = "LastVoteTerm"
	voteCandidate = "LastVoteCand"
)

// voteMarks has checksummed copies of the term, and of the term of the last vote, because the
// database that holds them has no checksums and other releases must be able to read it. A mark is
// raised after the database is synced, so it is a lower bound.
//
// That suffices for safety. A node can vote twice only if it forgets its term or that it has voted
// in that term. With a higher term or another candidate, it only refuses more.
type voteMarks struct {
	term, vote *mark

	// The values in the marks when the store was opened.
	leastTerm, leastVote uint64
}

func (s *Store) openVoteMarks() (err error) {
	m := &s.votes
	if m.term, m.leastTerm, err = openMark(s.opt.disk, s.opt.Dir+".term"); err != nil {
		return err
	}
	if m.vote, m.leastVote, err = openMark(s.opt.disk, s.opt.Dir+".vote"); err != nil {
		return errors.Join(err, m.term.close())
	}
	if err := s.opt.disk.SyncDir(filepath.Dir(s.opt.Dir)); err != nil {
		return errors.Join(err, m.close())
	}
	return nil
}

func (m *voteMarks) close() error { return errors.Join(m.term.close(), m.vote.close()) }

// Set implements raft.StableStore.
func (s *Store) Set(key, value []byte) error {
	if err := s.WAL.Set(key, value); err != nil || string(key) != voteCandidate {
		return err
	}
	if term, err := s.GetUint64([]byte(voteTerm)); err == nil {
		_ = s.votes.vote.set(term, false) // a lagging mark only detects less
	}
	return nil
}

// checkVotes returns an error if the database has lost the term or the vote in it. newestTerm is
// the term of the last entry in the log.
func (s *Store) checkVotes(newestTerm uint64) error {
	term, err := s.GetUint64([]byte(currentTerm))
	if err != nil {
		return err
	}
	if term < newestTerm {
		return fmt.Errorf("it has term %d, but the log has an entry of term %d", term, newestTerm)
	}
	if least := max(s.votes.leastTerm, s.votes.leastVote); term < least {
		return fmt.Errorf("it has term %d, but the node has been in term %d", term, least)
	}

	voted, err := s.GetUint64([]byte(voteTerm))
	if err != nil {
		return err
	}

	candidate, err := s.Get([]byte(voteCandidate))
	if err == nil && term > 0 && s.votes.leastVote == term && (voted != term || len(candidate) == 0) {
		err = fmt.Errorf("it has lost the node's vote in term %d", term)
	}
	return err
}
