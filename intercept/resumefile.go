package intercept

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

const (
	resumeName     = "resume"
	resumeBytesMax = 256 << 20
)

// resumeFile keeps the progress of the epoch that is being uploaded, so that the next process can
// continue it (docs/dev/formats/resume.md). The first record names the epoch, whose end the group then
// preserves. The other records belong to replication. A group works without the file.
type resumeFile struct {
	fs   vfs.FS
	name string

	sync.Mutex
	exists bool
	epoch  *Epoch // whose records the file has, and to which more can be appended; nil: none
	size   int64  // of those records
}

// resumeHeader is the first record of a resumeFile.
type resumeHeader struct {
	First ident.Seq `json:"first"`
	End   ident.Seq `json:"end"` // 0 if the next process must not end an epoch there
}

func newResumeFile(fsys vfs.FS, dir string) *resumeFile {
	return &resumeFile{fs: fsys, name: filepath.Join(dir, resumeName)}
}

// SavedProgress returns the records that SaveProgress has stored, up to the first damaged one. They
// may belong to any epoch.
func (g *Group) SavedProgress() [][]byte {
	_, records := g.outbox.resume.read()
	return records
}

// SaveProgress durably stores the records of e's upload, which must not contain line feeds. The
// first stored of them were saved for e before, and are not written again. If the group is reopened
// before e is committed, Next returns an epoch with the same end if it still can. SaveProgress
// returns ErrArgument unless e is handed out. It is safe for concurrent use.
func (g *Group) SaveProgress(e *Epoch, records [][]byte, stored int) error {
	outbox := g.outbox
	if err := outbox.checkHanded(e); err != nil {
		return err
	}

	// Only this process knows where a round may be staged.
	header := resumeHeader{First: e.first}
	if !e.staged {
		header.End = e.end
	}

	outbox.stacks.setResumeEnd(header.End)
	return outbox.resume.write(e, header, records, stored)
}

func (r *resumeFile) write(e *Epoch, header resumeHeader, records [][]byte, stored int) error {
	r.Lock()
	defer r.Unlock()

	appending := r.epoch == e && stored > 0
	r.epoch = nil // after a failure, the next call writes the whole file
	r.exists = true

	var err error
	if appending {
		err = r.appendLocked(records[stored:])
	} else {
		err = r.replaceLocked(header, records)
	}
	if err != nil {
		return fmt.Errorf("saving the progress of the upload: %w", err)
	}

	r.epoch = e
	return nil
}

func (r *resumeFile) replaceLocked(header resumeHeader, records [][]byte) error {
	first, err := json.Marshal(header)
	if err != nil {
		return err
	}

	r.size = 0
	f, err := durable.Put(r.fs, r.name, r.name+newSuffix, func(f vfs.File) error {
		return r.writeLinesLocked(f, append([][]byte{first}, records...))
	})
	if err != nil {
		return err
	}
	return f.Close()
}

func (r *resumeFile) appendLocked(records [][]byte) error {
	f, err := r.fs.Open(r.name)
	if err != nil {
		return err
	}
	defer f.Close()

	if err := r.writeLinesLocked(f, records); err != nil {
		return err
	}
	return f.Datasync()
}

func (r *resumeFile) writeLinesLocked(f vfs.File, records [][]byte) error {
	var lines []byte
	for _, record := range records {
		lines = appendResumeLine(lines, record)
	}

	_, err := f.WriteAt(lines, r.size)
	r.size += int64(len(lines))
	return err
}

func appendResumeLine(lines, record []byte) []byte {
	return fmt.Appendf(lines, "%08x %s\n", crc32.Checksum(record, crc32.MakeTable(crc32.Castagnoli)), record)
}

// read returns the content of the file. It returns nothing if the file cannot be read.
func (r *resumeFile) read() (resumeHeader, [][]byte) {
	r.Lock()
	defer r.Unlock()

	f, err := r.fs.Open(r.name)
	r.exists = !errors.Is(err, fs.ErrNotExist)
	if err != nil {
		return resumeHeader{}, nil
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil {
		return resumeHeader{}, nil
	}

	content := make([]byte, min(size, resumeBytesMax))
	if readFull(f, content, 0) != nil {
		return resumeHeader{}, nil
	}
	return decodeResumeFile(content)
}

func decodeResumeFile(content []byte) (header resumeHeader, records [][]byte) {
	for line := range bytes.Lines(content) {
		_, record, _ := bytes.Cut(line[:len(line)-1], []byte(" "))
		if !bytes.Equal(line, appendResumeLine(nil, record)) {
			break
		}
		records = append(records, record)
	}

	if len(records) == 0 || json.Unmarshal(records[0], &header) != nil {
		return resumeHeader{}, nil
	}
	return header, records[1:]
}

// remove deletes the file after a commit. A file that remains names an earlier epoch, and is ignored.
func (r *resumeFile) remove() {
	r.Lock()
	defer r.Unlock()

	if r.exists {
		_ = r.fs.Remove(r.name)
	}
	r.exists = false
	r.epoch = nil
}

// restoreResumeEnd preserves the end of the epoch that the previous process was uploading. It must
// be called before any layers are merged or destaged.
func (o *outbox) restoreResumeEnd() {
	if header, _ := o.resume.read(); header.First == o.ledger.committedEnd()+1 {
		o.stacks.setResumeEnd(header.End)
	}
}

// setResumeEnd sets roundEnds.resume, and returns its previous value.
func (s *stacks) setResumeEnd(end ident.Seq) (was ident.Seq) {
	s.Lock()
	defer s.Unlock()
	was, s.rounds.resume = s.rounds.resume, end
	return was
}
