// Package web is the face of a running Weir for people: the pages that a browser shows, without a build step.
//
//	pages      one Go file for each (overview.go, volume.go, …): what it reads and the model that its template shows
//	templates  one HTML file for each page, layout.html around all of them, *parts.html for what several share
//	assets     style, scripts of our own, and in assets/vendor the two libraries as they were published
//
// A page is a fixed frame with parts in it. A part is a piece of HTML with an id of its own that is replaced when it has
// changed: the page at a path answers text/html to a reader, and to one that accepts text/event-stream the same path
// streams the parts that have changed, once a second, rendered by the same templates (live.go, assets/live.js). What a
// person types into stands in the frame, never in a part. So no page needs a reload to be current, and no page has a
// second way to render.
//
// The package reads through Source, which admin implements with its Backend, and changes nothing: a form names a call of
// the REST API in data-call, and assets/forms.js makes it, with the CSRF token from <meta name="csrf">. So roles, audit
// and validation have one place. A page knows who looks at it (Viewer) only to leave out what that person may not do,
// and to refuse to read content to those who may not.
//
// Nothing is inline: the content security policy of admin allows scripts and styles from the server itself alone.
package web
