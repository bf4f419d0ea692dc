package access

import (
	"bytes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

const (
	rulesFile   = "rules.json"
	fileVersion = 1
)

// ErrDamaged means that the rules file is corrupt. Open then fails, because the hosts would
// otherwise be refused without an explanation.
var ErrDamaged = errors.New("access rules are damaged")

// fileJSON is the JSON layout of DATA/access/rules.json.
type fileJSON struct {
	Version int          `json:"version"`
	Volumes []volumeJSON `json:"volumes"`
}

type volumeJSON struct {
	ID         ident.UUID `json:"id"`
	Name       string     `json:"name"` // the volume's name when the rules were set
	Initiators []Entry    `json:"initiators,omitempty"`
	Users      []userJSON `json:"users,omitempty"`
	Mutual     *userJSON  `json:"mutual,omitempty"`
	TLS        []Entry    `json:"tls,omitempty"`
	Hosts      []Entry    `json:"hosts,omitempty"`
	ReadOnly   bool       `json:"read_only,omitempty"`
	Sharing    bool       `json:"sharing,omitempty"`
	Revision   uint64     `json:"revision"`
	From       origin     `json:"from,omitzero"`

	RequireAuth bool `json:"require_auth,omitempty"`
}

type userJSON struct {
	Name      string `json:"name"`
	ReadOnly  bool   `json:"read_only,omitempty"`
	Encrypted []byte `json:"sealed"` // nonce, ciphertext and tag
}

// record is the stored state of one volume.
type record struct {
	name  string
	rules Rules
	from  origin // at a gateway, zero unless the rules were once adopted from another one
}

func rulesIn(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, rulesFile)) }

// Missing reports whether dir has neither file of the rules.
func Missing(dir string) bool {
	_, err := rulesIn(dir).Read()
	return errors.Is(err, os.ErrNotExist)
}

// load decodes the rules at path, and repairs one damaged file of that record from the other.
func load(path recordfile.File, files durable.Files, key cipher.AEAD, repaired func(text string)) (map[ident.UUID]record, error) {
	b, err := path.Load(files, repaired)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return map[ident.UUID]record{}, nil
	case errors.Is(err, recordfile.ErrDamaged):
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	case err != nil:
		return nil, fmt.Errorf("access rules: %w", err)
	}

	records, err := decode(b, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return records, nil
}

// decode parses and validates the content of a rules file.
func decode(b []byte, key cipher.AEAD) (map[ident.UUID]record, error) {
	var f fileJSON
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()

	if err := d.Decode(&f); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: more than one value", ErrDamaged)
	}
	if f.Version != fileVersion {
		return nil, fmt.Errorf("%w: version %d, want %d", ErrDamaged, f.Version, fileVersion)
	}

	records := make(map[ident.UUID]record)
	for _, v := range f.Volumes {
		r, err := v.rules(key)
		if err == nil {
			err = r.normalize()
		}
		if err != nil {
			return nil, fmt.Errorf("%w: volume %s: %w", ErrDamaged, v.Name, err)
		}
		if _, twice := records[v.ID]; twice || v.ID.IsZero() {
			return nil, fmt.Errorf("%w: volume %s has the id %s", ErrDamaged, v.Name, v.ID)
		}
		records[v.ID] = record{v.Name, r, v.From}
	}

	return records, nil
}

// label returns the associated data that binds an encrypted secret to its volume, direction and
// user.
func label(id ident.UUID, direction, user string) string {
	return "weir access 1\x00" + shell.Word(id.String()) + "\x00" + shell.Word(direction) + "\x00" + shell.Word(user)
}

func (v volumeJSON) rules(key cipher.AEAD) (Rules, error) {
	r := Rules{
		Initiators:  v.Initiators,
		TLS:         v.TLS,
		ReadOnly:    v.ReadOnly,
		Sharing:     v.Sharing,
		Revision:    v.Revision,
		RequireAuth: v.RequireAuth,
	}
	r.setStoredHosts(v.Hosts)

	for _, u := range v.Users {
		s, err := decrypt(key, label(v.ID, "in", u.Name), u.Encrypted)
		if err != nil {
			return r, fmt.Errorf("secret of user %s: %w", u.Name, err)
		}
		r.Users = append(r.Users, User{u.Name, u.ReadOnly, s})
	}

	if v.Mutual != nil {
		s, err := decrypt(key, label(v.ID, "out", v.Mutual.Name), v.Mutual.Encrypted)
		if err != nil {
			return r, fmt.Errorf("secret of the target: %w", err)
		}
		r.Mutual = &User{Name: v.Mutual.Name, Secret: s}
	}

	return r, nil
}

// save writes records; they are on stable storage on return.
func (t *Table) save(file recordfile.File, records map[ident.UUID]record) error {
	f := fileJSON{Version: fileVersion}
	for _, id := range sortedIDs(records) {
		v, err := toJSON(id, records[id], t.key)
		if err != nil {
			return err
		}
		f.Volumes = append(f.Volumes, v)
	}

	if err := file.Write(t.files, f); err != nil {
		return fmt.Errorf("access rules: %w", err)
	}
	if t.AfterStore != nil {
		t.AfterStore()
	}
	return nil
}

func toJSON(id ident.UUID, rec record, key cipher.AEAD) (volumeJSON, error) {
	r := rec.rules
	v := volumeJSON{
		ID:          id,
		Name:        rec.name,
		Initiators:  r.Initiators,
		TLS:         r.TLS,
		Hosts:       r.storedHosts(),
		ReadOnly:    r.ReadOnly,
		Sharing:     r.Sharing,
		Revision:    r.Revision,
		From:        rec.from,
		RequireAuth: r.RequireAuth,
	}

	for _, u := range r.Users {
		s, err := encrypt(key, label(id, "in", u.Name), u.Secret)
		if err != nil {
			return v, err
		}
		v.Users = append(v.Users, userJSON{u.Name, u.ReadOnly, s})
	}

	if r.Mutual != nil {
		s, err := encrypt(key, label(id, "out", r.Mutual.Name), r.Mutual.Secret)
		if err != nil {
			return v, err
		}
		v.Mutual = &userJSON{Name: r.Mutual.Name, Encrypted: s}
	}

	return v, nil
}
