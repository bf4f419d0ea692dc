package admin

import (
	"fmt"
	"reflect"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// listMax limits the items of a list in a response, unless listLimits has an entry for the item
// type. It equals the number of groups, standby disks or pins that a cluster allows.
const listMax = 1 << 16

// listLimits holds the limits of lists that are paged, have a limit parameter, or may be longer
// than listMax.
var listLimits = map[reflect.Type]int{
	reflect.TypeFor[api.Snapshot]():   calls.ListSnapshots.Limit(),
	reflect.TypeFor[api.Session]():    calls.ListSessions.Limit(),
	reflect.TypeFor[api.Job]():        calls.ListJobs.Limit(),
	reflect.TypeFor[api.AuditEntry](): calls.ListAudit.Limit(),
	reflect.TypeFor[api.Decision]():   calls.ListDecisions.Limit(),
	reflect.TypeFor[api.TopFile]():    calls.ListTopFiles.Limit(),
	reflect.TypeFor[api.PointFile]():  calls.ListPointFiles.Limit(),
	reflect.TypeFor[api.FileChange](): calls.DiffVolume.Limit(),
	reflect.TypeFor[api.FileRun]():    1 << 21, // the extents read for one file, split up by a volume manager
	reflect.TypeFor[api.Volume]():     1 << 18, // of all groups, at a cluster node
}

func listLimit(item reflect.Type) int {
	if limit, ok := listLimits[item]; ok {
		return limit
	}
	return listMax
}

// checkLists refuses a response with a list that exceeds its limit. The code that builds a list
// should enforce the limit; this is the backstop.
func checkLists(v reflect.Value) (err error) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return checkLists(v.Elem())
	case reflect.Struct:
		for i := 0; i < v.NumField() && err == nil; i++ {
			if f := v.Field(i); f.CanInterface() {
				err = checkLists(f)
			}
		}
	case reflect.Slice:
		item := v.Type().Elem()
		if item.Kind() == reflect.Uint8 { // encoded as a string in JSON
			return nil
		}
		if limit := listLimit(item); v.Len() > limit {
			return fmt.Errorf("the response has a list of %d items (%s), and the limit is %d", v.Len(), item.Name(), limit)
		}
		for i := 0; i < v.Len() && err == nil; i++ {
			err = checkLists(v.Index(i))
		}
	default: // contains no list
	}

	return err
}
