// Go receivers that print each event's ID. The test replaces each name between at signs with a free address.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"time"
)

func main() {
	http.HandleFunc("/", func(response http.ResponseWriter, request *http.Request) {
		if _, err := io.Copy(io.Discard, request.Body); err == nil {
			fmt.Println(request.Header.Get("Webhook-Id"))
			response.WriteHeader(http.StatusNoContent)
		}
	})
	go serve(&http.Server{Addr: "@go-short-idle@", IdleTimeout: time.Millisecond})
	closing := &http.Server{Addr: "@go-no-keep-alive@"}
	closing.SetKeepAlivesEnabled(false)
	serve(closing)
}

func serve(server *http.Server) {
	log.Fatal(server.ListenAndServeTLS("server.crt", "server.key"))
}
