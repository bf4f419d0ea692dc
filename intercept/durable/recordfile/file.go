package recordfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/crc32c"
)

// BackupSuffix is appended to a record's path to name its second file.
const BackupSuffix = ".backup"

const bytesMax = 256 << 20

// ErrDamaged means that a record exists, but that neither of its files is valid.
var ErrDamaged = errors.New("is damaged")

// File is the path of a record. Read may be called at any time. The caller must serialize the other
// methods.
type File string

func (f File) backup() string { return string(f) + BackupSuffix }

// version is the content of one of a record's files.
type version struct {
	object     []byte // without the checksum and the generation
	generation uint64 // 0 if the file has no checksum
	err        error
}

// header matches the first two members of a record. The checksum covers everything after its own
// line.
var header = regexp.MustCompile(`\A\{\n  "checksum": "([0-9a-f]{8})",\n(  "generation": ([1-9][0-9]{0,17}),?)`)

func encode(object []byte, generation uint64) []byte {
	rest := fmt.Appendf(nil, `  "generation": %d`, generation)
	if !bytes.HasPrefix(bytes.TrimSpace(object[1:]), []byte("}")) {
		rest = append(rest, ',')
	}
	rest = append(rest, object[1:]...)
	return append(fmt.Appendf(nil, "{\n  \"checksum\": \"%08x\",\n", crc32c.Sum(rest)), rest...)
}

func decode(b []byte) version {
	if at := header.FindSubmatchIndex(b); at != nil {
		if string(b[at[2]:at[3]]) != fmt.Sprintf("%08x", crc32c.Sum(b[at[4]:])) {
			return version{err: errors.New("its checksum is wrong")}
		}
		generation, err := strconv.ParseUint(string(b[at[6]:at[7]]), 10, 64)
		return version{append([]byte("{"), b[at[5]:]...), generation, err}
	}

	var members struct{ Checksum, Generation json.RawMessage }
	if err := json.Unmarshal(b, &members); err != nil {
		return version{err: err}
	}
	if b = bytes.TrimLeft(b, " \t\r\n"); b[0] != '{' || members.Checksum != nil || members.Generation != nil {
		return version{err: errors.New("it does not begin with a valid checksum and generation")}
	}
	return version{object: b}
}

// readVersion returns an error only if the failure says nothing about the file's content, as with a
// missing permission.
func readVersion(path string) (version, error) {
	var b []byte
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		b, err = io.ReadAll(io.LimitReader(f, bytesMax))
	}

	switch {
	case err == nil:
		return decode(b), nil
	case durable.MeansDamage(err):
		return version{err: err}, nil
	}

	return version{}, err
}

func (f File) versions() (main, backup version, err error) {
	if main, err = readVersion(string(f)); err == nil {
		backup, err = readVersion(f.backup())
	}
	if backup.err == nil && backup.generation == 0 {
		backup = version{err: errors.New("it has no checksum")}
	}
	return main, backup, err
}

// choose returns the version that is in effect.
func (f File) choose(main, backup version) (version, error) {
	switch mainMissing := errors.Is(main.err, os.ErrNotExist); {
	case main.err == nil && (main.generation == 0 || main.generation >= backup.generation):
		return main, nil
	case backup.err == nil:
		return backup, nil
	case mainMissing && errors.Is(backup.err, os.ErrNotExist):
		return version{}, main.err
	case mainMissing:
		return version{}, fmt.Errorf("%s is missing, and %s %w: %v", f, f.backup(), ErrDamaged, backup.err)
	}
	return version{}, fmt.Errorf("%s %w: %v; %s cannot replace it", f, ErrDamaged, main.err, f.backup())
}

// Read returns the stored object, and changes no file. The error is os.ErrNotExist if the record
// was never written, and ErrDamaged if it is lost.
func (f File) Read() ([]byte, error) {
	main, backup, err := f.versions()
	if err != nil {
		return nil, err
	}
	v, err := f.choose(main, backup)
	return v.object, err
}

// Load is like Read, but also rewrites a file that is not up to date. If a file was damaged, it
// passes a message for the operator to report. A failed repair is only reported, so that a daemon
// can start on a full disk.
func (f File) Load(files durable.Files, report func(text string)) ([]byte, error) {
	main, backup, err := f.versions()
	if err != nil {
		return nil, err
	}

	v, err := f.choose(main, backup)
	if err != nil {
		return nil, err
	}

	switch {
	case v.generation == 0:
		_ = f.store(files, v.object, backup.generation+1) // the next Load or Write tries again
	case main.generation != v.generation:
		report(describeRepair(string(f), cmp.Or(main.err, errors.New("it is an older version")), files.Replace(string(f), encode(v.object, v.generation))))
	case backup.generation != v.generation:
		err := f.storeBackup(files, encode(v.object, v.generation))
		if backup.err != nil && !errors.Is(backup.err, os.ErrNotExist) { // a crash in Write leaves it missing or older
			report(describeRepair(f.backup(), backup.err, err))
		}
	}

	return v.object, nil
}

func describeRepair(path string, damage, failure error) string {
	if failure != nil {
		return fmt.Sprintf("%s is damaged (%v), and could not be rewritten: %v. Nothing is lost, because a second copy is in use. Check the disk", path, damage, failure)
	}
	return fmt.Sprintf("%s was damaged (%v), and is repaired from its second copy. Nothing is lost. Check the disk", path, damage)
}

// Write replaces the record with v, which must encode as a JSON object without the members
// "checksum" and "generation". It is on stable storage on return. After an error or a crash, the
// record has either its previous content or v.
func (f File) Write(files durable.Files, v any) error {
	object, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	if object[0] != '{' {
		return fmt.Errorf("%s: a %T is not a JSON object", f, v)
	}

	main, backup, err := f.versions()
	if err != nil {
		return err
	}
	return f.store(files, append(object, '\n'), max(main.generation, backup.generation)+1)
}

func (f File) store(files durable.Files, object []byte, generation uint64) error {
	b := encode(object, generation)
	if err := files.Replace(string(f), b); err != nil {
		return err
	}
	if f.storeBackup(files, b) != nil { // an outdated backup must never take the place of the record
		return files.Remove(f.backup())
	}
	return nil
}

func (f File) storeBackup(files durable.Files, b []byte) error { return files.Replace(f.backup(), b) }

// Remove durably removes the record, if there is one. After an error or a crash, the record is
// either unchanged or removed.
func (f File) Remove(files durable.Files) error {
	if err := files.Remove(f.backup()); err != nil {
		return err
	}
	return files.Remove(string(f))
}

// Decode decodes an object that Read or Load has returned. An unknown member is an error, because
// it means that a later version wrote the record and that rewriting it would lose the member.
func (f File) Decode(object []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(object))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%s is damaged, or of a later version: %w", f, err)
	}
	return nil
}
