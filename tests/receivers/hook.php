<?php
// Looks up headers by their exact spelling, as many PHP programs do.
$headers = getallheaders();
$is_accepted = ($headers["Authorization"] ?? "") === "Bearer 3f0a9c" && array_key_first($headers) === "Host";
http_response_code($is_accepted ? 204 : 401);
