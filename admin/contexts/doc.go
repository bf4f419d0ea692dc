// Package contexts keeps the daemons that a person steers from the command line, each under a name: where it is, how its
// certificate is known, and in which file the token for it is. They are in one file of the person, mode 0600:
//
//	current: office
//	contexts:
//	  - name: office
//	    admin: https://10.0.0.5:8480
//	    fingerprint: 5f:0c:…            # or ca_file
//	    token_file: /home/ann/.config/weir/office.token
//
// The file has no secret; its mode is checked because whoever can write it decides which daemon the token is sent to.
// A key that is not known, a name twice, or a current context that is not there is an error with file and line.
package contexts
