package calls

import (
	"encoding/json"
	"reflect"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/textfile"
)

// keeper makes a call keep the settings that its body leaves out.
type keeper struct {
	read *Spec
	fill func(in, answer any, body []byte)
}

// keeping returns the keeper of a call whose settings read shows. fill is given the decoded
// request, and stores the present settings in it. The body is then decoded again on top of them.
func keeping[In, ReadIn, Out any](read Call[ReadIn, Out], fill func(in *In, now Out, body []byte)) *keeper {
	return &keeper{read.Spec, func(in, answer any, body []byte) { fill(in.(*In), answer.(Out), body) }}
}

// Complete returns the decoded input of a request with the present value of each setting that its
// body leaves out. read makes a call with the path parameters of the request.
func (s *Spec) Complete(in any, body []byte, read func(*Spec) (any, error)) (any, error) {
	if s.keeps == nil {
		return in, nil
	}

	answer, err := read(s.keeps.read)
	if err != nil {
		return nil, err
	}

	v := reflect.New(s.In)
	v.Elem().Set(reflect.ValueOf(in))
	s.keeps.fill(v.Interface(), answer, body)

	err = decodeBody(body, v.Elem().FieldByName("Body").Addr().Interface())
	return v.Elem().Interface(), err
}

// removing returns the function for Spec.removes. The fields of Named are pointers, which are nil
// for the settings that the body leaves out.
func removing[Body, Named any](translate func(in *Body, named Named)) func(any, []byte) {
	return func(decoded any, body []byte) { translate(decoded.(*Body), namedIn[Named](body)) }
}

// namedIn reads some fields of a body that decodeBody has accepted.
func namedIn[Named any](body []byte) (named Named) {
	_ = json.Unmarshal(textfile.Decode(body), &named)
	return named
}

// keepRule stores the present retention rule in the rule of a request, unless the request sets
// keep_last to 0 and has no other count. That asks to keep every point.
func keepRule(rule *api.Retention, now api.Retention, body []byte) {
	named := namedIn[struct {
		Retention struct {
			Last *uint32 `json:"keep_last"`
		} `json:"retention"`
	}](body)

	if named.Retention.Last != nil && rule.KeepsAll() {
		now = api.Retention{JournalSeconds: now.JournalSeconds}
	}
	*rule = now
}

// keepAccess stores the present rules of the kinds that a request leaves out. The daemon decides what
// a missing RequireAuth means.
func keepAccess(in *ToVolume[api.Access], now api.Access, body []byte) {
	named := namedIn[struct{ Hosts, Initiators, Users, TLS json.RawMessage }](body)
	in.Body = api.Access{ReadOnly: now.ReadOnly, Sharing: now.Sharing, Revision: now.Revision}
	if named.Hosts == nil {
		in.Body.Hosts, in.Body.Unconfirmed = now.Hosts, now.Unconfirmed
	}
	if named.Initiators == nil {
		in.Body.Initiators = now.Initiators
	}
	if named.Users == nil {
		in.Body.Users, in.Body.Mutual = now.Users, now.Mutual
	}
	if named.TLS == nil {
		in.Body.TLS = now.TLS
	}
}

// allFields returns the JSON form of a body in which only nil pointers are left out. Otherwise a Go
// program could not set a field to zero in a call that has a keeper.
func allFields(v reflect.Value) any {
	if v.Kind() != reflect.Struct {
		return v.Interface()
	}

	out := fields{}
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		if value := reflect.Indirect(v.Field(i)); value.IsValid() {
			out[name] = allFields(value)
		}
	}
	return out
}
