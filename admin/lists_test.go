package admin

import (
	"context"
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// eachList calls visit for every list that v may hold, allocating the values on the path to it.
func eachList(v reflect.Value, path string, visit func(list reflect.Value, path string)) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachList(v.Elem(), path, visit)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				eachList(v.Field(i), path+"."+f.Name, visit)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			visit(v, path)
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			eachList(v.Index(0), path, visit)
		}
	default:
	}
}

// Every list in every route's response is made one item too long. The server must refuse to send
// it.
func TestEveryListHasALimit(t *testing.T) {
	s, lists, long := &dispatcher{status: new(statusCache)}, 0, map[reflect.Type]reflect.Value{}
	for _, c := range calls.All() {
		r := &route{Spec: c}
		if r.Out == nil {
			continue
		}

		answer := reflect.New(r.Out).Elem()
		r.serve = func(context.Context, any, func(api.Progress)) (any, error) { return answer.Interface(), nil }

		eachList(answer, r.ID, func(list reflect.Value, path string) {
			if _, err := s.call(t.Context(), r, nil, nil); err != nil {
				t.Errorf("%s, with short lists: %v", path, err)
			}

			n := listLimit(list.Type().Elem()) + 1
			if _, ok := long[list.Type()]; !ok {
				long[list.Type()] = reflect.MakeSlice(list.Type(), n, n)
			}

			list.Set(long[list.Type()])
			if _, err := s.call(t.Context(), r, nil, nil); err == nil {
				t.Errorf("%s is sent with %d items", path, n)
			}

			lists++
		})
	}

	if t.Logf("%d lists", lists); lists < 100 {
		t.Error("too few are found")
	}
}
