package meta

import (
	"bytes"
	"os"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

func TestEachGenerationIsGrantedOnce(t *testing.T) {
	s, a, b := New(), ident.UUID{1}, ident.UUID{2}
	for _, step := range []struct{ vote, latest Ballot }{
		{Ballot{3, a}, Ballot{3, a}}, {Ballot{3, b}, Ballot{3, a}}, {Ballot{3, a}, Ballot{3, a}}, {Ballot{2, b}, Ballot{3, a}}, {Ballot{5, b}, Ballot{5, b}},
	} {
		earlier := s.Clone()
		before := earlier.Ballot("gw")
		if r := s.Apply(1, Encode(&Vote{"gw", step.vote})); r.Err != nil || r.Ballot != step.latest || s.Ballot("gw") != step.latest {
			t.Errorf("vote %v: %v, %v; want %v", step.vote, r.Ballot, r.Err, step.latest)
		}
		if earlier.Ballot("gw") != before || s.Ballot("other") != (Ballot{}) {
			t.Errorf("vote %v has changed a clone or another gateway", step.vote)
		}
		if changed := s.MetadataVersion() != earlier.MetadataVersion(); changed != (before != step.latest) {
			t.Errorf("vote %v: the metadata version has changed: %v", step.vote, changed)
		}
	}
}

func TestStoredBallots(t *testing.T) {
	s, vote := New(), &Vote{"gw", Ballot{7, ident.UUID{1}}}
	if got, want := string(Encode(vote)[1:]), "\x82\x02gw\x07"+string(vote.Ballot.Copy[:]); got != want {
		t.Errorf("the command is encoded as %q, want %q", got, want)
	}

	s.Apply(1, Encode(vote))
	var snapshot bytes.Buffer
	if _, err := s.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}

	stored, err := os.ReadFile("testdata/ballots-0.3.0.snapshot")
	if err != nil {
		t.Fatal(err)
	}
	if got := restored(t, stored).Ballot("gw"); got != vote.Ballot || !bytes.Equal(stored, snapshot.Bytes()) {
		t.Errorf("the stored snapshot has %v, and the new one is %q", got, snapshot.Bytes())
	}
}

func TestRecoveryKeepsTheNewestBallot(t *testing.T) {
	older := New()
	older.Apply(1, Encode(&Vote{"gw", Ballot{7, ident.UUID{1}}}))
	newer, want := older.Clone(), Ballot{8, ident.UUID{2}}
	newer.Apply(2, Encode(&Vote{"gw", want}))
	newer.groups[groupID(1)] = newGroup(groupID(1), "g", 0, nil)
	newer.groups[groupID(1)].gatewayName = "gw"

	manifest, err := newer.ExtractGroup(groupID(1))
	if err != nil {
		t.Fatal(err)
	}

	for name, in := range map[string]*RecoveryInput{
		"saved metadata": {Saved: []*State{newer.GroupMetadata(), older.GroupMetadata()}},
		"the bucket":     {Manifests: []*State{manifest}, Saved: []*State{older.GroupMetadata()}},
	} {
		if s, err := in.State(); err != nil || s.Ballot("gw") != want {
			t.Errorf("from %s: %v, %v", name, s, err)
		}
	}
}
