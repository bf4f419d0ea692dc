package welcome

import (
	"html/template"
	"strings"

	"github.com/weirstor/weir/appliance/image/firstboot"
)

// view is the data for the page's template.
type view struct {
	Token, Reason, Error string
	Disks                any
	Done                 []string
	Answers              firstboot.Answers
}

var page = template.Must(template.New("page").Funcs(template.FuncMap{"join": strings.Join}).Parse(`<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Weir appliance</title>
<style>body{font:16px/1.5 system-ui,sans-serif;max-width:44rem;margin:2rem auto;padding:0 1rem;color:#1b2430;background:#fff}
label{display:block;margin:.8rem 0 .2rem}input[type=text],select,textarea{width:100%;font:inherit;padding:.3rem;box-sizing:border-box}
textarea{font-family:monospace;height:10rem}button{margin-top:1rem;font:inherit;padding:.4rem 1.2rem}.error{background:#fde8e8;padding:.5rem;overflow-wrap:anywhere}
@media(prefers-color-scheme:dark){body{color:#e6ebef;background:#10161a}.error{background:#4a1d1d}input,textarea,button{color:inherit;background:#1b2429;border:1px solid #55636c}}
</style></head><body><main><h1>Weir appliance</h1>
{{if .Done}}<p>The appliance is set up as {{range $i, $r := .Done}}{{if $i}} and {{end}}{{$r}}{{end}} and starts. Its page comes up at this
address in a few seconds; the link to make the first user of it stands on the console.</p>
{{else if not .Token}}<p>Open the link that the console of the appliance shows: it holds the token that lets you in.</p>
{{else}}<p>{{.Reason}}</p>{{with .Error}}<p class="error" role="alert">{{.}}</p>{{end}}
<h2>Disks</h2><ul>{{range .Disks}}<li>{{.Name}}: {{if .Reason}}{{.Reason}}{{else}}empty{{end}}</li>{{else}}<li>none</li>{{end}}</ul>
<form method="post" action="/"><input type="hidden" name="token" value="{{.Token}}">
<label><input type="checkbox" name="format" value="yes"{{if .Answers.Format}} checked{{end}}> Format the empty disk as data disk</label>
<label for="hostname">Name of this machine</label><input type="text" id="hostname" name="hostname" value="{{.Answers.Hostname}}">
<label for="address">Address with length of prefix, such as 10.0.0.5/24; empty: by DHCP</label><input type="text" id="address" name="address" value="{{.Answers.Address}}">
<label for="gateway">Gateway</label><input type="text" id="gateway" name="gateway" value="{{.Answers.Gateway}}">
<label for="dns">DNS servers, separated by spaces</label><input type="text" id="dns" name="dns" value="{{join .Answers.DNS " "}}">
<label for="roles">Roles and their settings</label><textarea id="roles" name="roles" spellcheck="false">{{.Answers.Roles}}</textarea>
<p>With nbd and iscsi at 0.0.0.0, everybody who reaches this machine may read and write a volume until you give it access rules on its page.</p>
<button>Set up</button></form>{{end}}</main></body></html>
`))
