#!/usr/bin/env bash
# Creates the certificates of the receivers in the current directory, which already contains rsa.key.
set -euo pipefail

# issue NAME CURVE ISSUER [OPTION…]: the issuer - stands for a self-signed certificate.
issue() {
  local name=$1 curve=$2 issuer=$3
  shift 3
  [ -e "$name.key" ] || openssl genpkey -algorithm EC -pkeyopt "ec_paramgen_curve:$curve" -out "$name.key"
  [ "$issuer" = - ] || set -- -CA "$issuer.crt" -CAkey "$issuer.key" "$@"
  openssl req -x509 -key "$name.key" -subj "/O=$name/CN=127.0.0.1" -out "$name.crt" "$@"
}

leaf=(-addext basicConstraints=CA:FALSE)
named=("${leaf[@]}" -addext subjectAltName=IP:127.0.0.1)
issue ca P-256 -
issue intermediate P-256 ca
issue self_signed P-256 -
issue server P-256 ca "${named[@]}"
issue rsa - ca "${named[@]}"
issue p521 P-521 ca "${named[@]}"
issue sha512 P-256 ca "${named[@]}" -sha512
issue no_chain P-256 intermediate "${named[@]}"
issue common_name P-256 ca "${leaf[@]}"
issue client P-256 ca "${leaf[@]}"
openssl genpkey -quiet -algorithm RSA-PSS -out pss_key.key
issue pss_key - ca "${named[@]}"
cp rsa.key rsa_intermediate.key
issue rsa_intermediate - ca
issue pss_signature P-256 rsa_intermediate "${named[@]}" -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max
cat rsa_intermediate.crt >>pss_signature.crt
openssl req -new -key server.key -subj /CN=127.0.0.1 "${named[@]}" |
  openssl x509 -req -copy_extensions copy -CA ca.crt -CAkey ca.key -days -1 -out reversed_dates.crt
cat ca.crt sha512.crt >ca_and_sha512.crt
