// Package contexts stores named connection settings for the daemons that a user manages from the
// command line: the address, how to verify the certificate, and the file that holds the token. Each
// user has one file, with mode 0600:
//
//	current: office
//	contexts:
//	  - name: office
//	    admin: https://10.0.0.5:8480
//	    fingerprint: 5f:0c:…            # or ca_file
//	    token_file: /home/ann/.config/weir/office.token
//
// The file contains no secrets. Its mode is checked because anybody who can write it can redirect
// the token to another daemon. An unknown key, a duplicate name or a current context that does not
// exist is an error, reported with file and line.
package contexts
