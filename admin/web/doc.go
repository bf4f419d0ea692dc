// Package web serves the web interface of a running Weir. It needs no build step.
//
//	pages      one Go file for each (overview.go, volume.go, …), which reads the data and builds the template's model
//	templates  one HTML file for each page, layout.html around all of them, and *parts.html for shared pieces
//	assets     the style sheet, Weir's scripts, and two unmodified libraries in assets/vendor
//
// A page is a static frame that contains parts. A part is a piece of HTML with its own id, which is
// replaced when it changes. A page's path returns text/html by default. For a client that accepts
// text/event-stream, the same path streams the changed parts once a second, rendered by the same
// templates (live.go, assets/live.js). Input fields are always in the frame, never in a part. As a
// result, no page needs a reload to be current, and each page is rendered in only one way.
//
// The package reads through Source, which admin implements with its Backend. It changes nothing
// itself, except that a comparison or a search has the points assembled that it reads. A form names
// a REST call in data-call, and assets/forms.js makes that call with the CSRF token from <meta
// name="csrf">. Roles, auditing and validation are therefore implemented only in the API. A page
// uses its Viewer only to hide actions that the user may not take, and to refuse content to users
// who may not read it. A form for a long call has data-job, so that the call does not depend on the
// page. A form has no sentence of success and no question of its own: the response brings them,
// from the packages outcome and question.
//
// Nothing is inline, because the content security policy of admin allows only scripts and styles
// from the server itself.
package web
