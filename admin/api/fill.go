package api

import "reflect"

// Fill replaces every nil slice in the value that p points to with an empty one, so that a list is
// encoded as [] and never as null. Fields tagged omitempty are still omitted.
func Fill[T any](p *T) { fill(reflect.ValueOf(p).Elem()) }

// Filled returns a copy of v after Fill. The copy shares its slice elements with v and they are
// filled in place, so the caller must own v.
func Filled(v any) any {
	c := reflect.New(reflect.TypeOf(v)).Elem()
	c.Set(reflect.ValueOf(v))
	fill(c)
	return c.Interface()
}

func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			fill(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				fill(f)
			}
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		if holdsStructs(v.Type().Elem()) {
			for i := range v.Len() {
				fill(v.Index(i))
			}
		}
	default: // contains no slices
	}
}

func holdsStructs(t reflect.Type) bool {
	return t.Kind() == reflect.Struct || t.Kind() == reflect.Pointer
}
