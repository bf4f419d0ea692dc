package codec

// Parameters of pageBudget.
const (
	pageChunkMax   = 64 << 10 // a data chunk of up to this many bytes counts as scattered
	pageReadsFree  = 1024     // reads that a job starts with, and the most that it can save up
	pageMatchMin   = 128      // a shorter match saves too little after compression to earn reads
	pageMatchBytes = 32       // matched bytes that earn one read
)

// pageBudget limits the index lookups of one job for scattered chunks. Pages of table rows resemble
// each other, so a search reads about a hundred candidates for each block, and each of the
// resulting short copies costs every node a read too.
//
// Each block earns one read, and long matches earn more. A chunk is searched in full if the budget
// is not in debt, and else only compared with its own old content. Content without long matches is
// thus sampled, and content with them is searched throughout. The budget depends only on content,
// which keeps the packs deterministic.
type pageBudget struct {
	spent int // reads that were not earned
}

func (p *pageBudget) exhausted() bool { return p.spent > pageReadsFree }

// charge accounts for a chunk of the given number of blocks, for which m has found matches.
func (p *pageBudget) charge(blocks int, m *matcher, matches []match) {
	reads := m.reads
	for i := range matches {
		if x := &matches[i]; x.op == opNear && x.n >= pageMatchMin {
			reads -= x.n / pageMatchBytes
		}
	}
	p.spent = max(0, p.spent+reads-blocks)
}

// mayLimitReads reports whether a search in the given pass may be skipped to save time. That is
// never done where bytes on the link matter more, or while the model is trained.
func (j *job) mayLimitReads(pass int) bool {
	opt := &j.enc.opt
	return pass == passData && j.sensitivity != Thorough && !j.enc.effort.linkBound() && opt.Recorder == nil && !opt.TryAll
}
