package group

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// Namesakes reports whether two groups are the copies of machines that have one name on different
// hosts. Only such groups may have volumes of the same name on a gateway. No host attaches those
// volumes, and a lookup by their name alone is refused.
func Namesakes(a, b string) bool { return a != b && api.UnqualifiedName(a) == api.UnqualifiedName(b) }

func errNamesakes(volume, a, b string) error {
	return api.Advise(fmt.Errorf("%w: machines %s and %s both have a volume %s", api.ErrConflict, a, b, volume),
		"write %s/%s or %s/%[2]s; if that is refused too, use a provider node", a, volume, b)
}

// CheckDiskNameFree is like CheckNameFree for a new volume of a protected machine.
func (s *Set) CheckDiskNameFree(volume, machine string) error {
	return s.checkNameFree(volume, false, func(e *Entry) bool {
		g := e.Current().Group
		return Namesakes(e.Name, machine) && (g == nil || g.Protector() != nil)
	})
}
