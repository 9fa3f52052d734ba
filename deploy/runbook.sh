# Functions for the procedures in runbook.md. Source this file in bash, in the cluster directory.
set -euo pipefail
shopt -s inherit_errexit
umask 077

stop() {
  echo "stopped: $*" >&2
  exit 1
}

# The file nodes/N contains the host name of node N.
nodes() { ls -v nodes; }
host() { cat "nodes/$1" 2>/dev/null || stop "node $1 is not listed in the directory nodes"; }
servers() { sed 's|.*|https://&:7400|' nodes/* | paste -sd ,; }
member() { echo "$1=$(host "$1"):7401,$(host "$1"):7400,$(host "$1"):7402"; }

# `on_host HOST COMMAND` runs a command as root on a host, and `on N COMMAND` does so on node N. If the SSH user is not
# root, the command runs through sudo.
on_host() {
  local quote="'\\''"
  ssh -o ConnectTimeout=10 "$1" "cd / && \$([ \$(id -u) = 0 ] || echo sudo) bash -ec '${2//\'/"$quote"}'"
}
on() { host "$1" >/dev/null && on_host "$(host "$1")" "$2"; }

# Runs pushrail against this directory's cluster, regardless of the environment. Uses first-key if that file exists.
pushrail() {
  local key=admin.key
  [ ! -e first-key ] || key=first-key
  env -u PUSHRAIL_API_KEY -u PUSHRAIL_PROFILE PUSHRAIL_API_KEY_FILE=$key PUSHRAIL_CA_FILE=certs/ca.crt \
    PUSHRAIL_SERVER="$(servers)" pushrail "$@"
}

# prepare N HOST: installs the package, configuration, certificate and keys of node N on HOST. Does not start the node.
prepare() {
  local found
  check_id "$1" "$2"
  found=$(on_host "$2" '[ ! -e /var/lib/pushrail/data ] || cat /etc/pushrail/secrets/node.crt')
  [ -z "$found" ] || [ "$found" = "$(cat "certs/node-$1.crt" 2>/dev/null)" ] || stop "$2 has another node's data"
  echo "$2" >"nodes/$1"
  install_package "$1" pushrail.deb
  on "$1" "echo PUSHRAIL_NODE_ID=$1 >/etc/pushrail/environment"
  configure "$1"
}

# adopt HOST: copies the secrets and the configuration of the single node on HOST to this directory, and configures it
# as node 1. Does not restart the node.
adopt() {
  local secrets=/var/lib/pushrail/data/secrets
  check_id 1 "$1"
  on_host "$1" "[ -d $secrets ]" || stop "$1 has no single node in /var/lib/pushrail/data"
  on_host "$1" "! grep -sE '^PUSHRAIL_' /etc/pushrail/environment | cut -d= -f1 |
    grep -vxE 'PUSHRAIL_(SINGLE_NODE|NODE_ID|TLS__NAMES)'" ||
    stop "move these settings from /etc/pushrail/environment to /etc/pushrail/node.toml on $1"
  [ -e nodes/1 ] || on_host "$1" '[ ! -e /etc/pushrail/secrets/node.key ]' ||
    stop "$1 has a certificate in /etc/pushrail/secrets that would be replaced; move it to another directory"
  mkdir -p certs
  fetch "$1" $secrets/credential-keys credential-keys
  [ -s credential-keys ] || stop "$1 has no generated key ring; copy the node's key ring to the file credential-keys"
  fetch "$1" $secrets/ca.key certs/ca.key
  fetch "$1" $secrets/ca.crt certs/ca.crt
  fetch "$1" $secrets/first-key first-key
  [ -s first-key ] || openssl rand -hex 32 >first-key
  echo "$1" >nodes/1
  install_package 1 pushrail.deb
  fetch "$1" /etc/pushrail/node.toml node.toml
  configure 1
  on 1 'chown -R pushrail: /var/lib/pushrail/data; echo PUSHRAIL_NODE_ID=1 >/etc/pushrail/environment'
}

# fetch HOST FROM TO: copies a file from a host, if it exists there and TO does not exist yet.
fetch() {
  [ ! -e "$3" ] || return 0
  on_host "$1" "[ ! -e $2 ] || cat $2" >fetched
  if [ -s fetched ]; then mv fetched "$3"; else rm fetched; fi
}

# check_id N HOST: exits unless the ID N is unused, or already belongs to HOST.
check_id() {
  [[ $1 =~ ^[1-9][0-9]*$ ]] || stop "invalid node ID '$1'; expected a positive integer"
  [ ! -e "certs/node-$1.crt" ] || grep -sqxF "$2" "nodes/$1" || stop "node ID $1 has already been used; choose another"
}

# vacate OLD NEW HOST: if node OLD is on HOST, stops it and moves its data aside, so that node NEW can use the host.
vacate() {
  local current
  current=$(host "$1")
  check_id "$2" "$3"
  [ "$1" != "$2" ] || stop "node ID $2 has already been used; choose another"
  # If nodes/NEW exists, an interrupted run has already given the host to the new node.
  [ "$current" = "$3" ] && [ ! -e "nodes/$2" ] || return 0
  if readiness "$1" >/dev/null; then
    others_ready "$1"
  elif (no_majority) 2>/dev/null; then
    stop "no node is ready, so node $1 cannot be replaced; see 'Lost majority'"
  fi
  # A reinstalled host has no service to stop until it has the package.
  install_package "$1" pushrail.deb
  put_aside "$1"
}

# retire N: disables the service of a removed node, unless its host now runs another node, and forgets the node.
retire() {
  on "$1" "! grep -sqx PUSHRAIL_NODE_ID=$1 /etc/pushrail/environment || systemctl disable --now pushrail" ||
    echo "node $1 was removed, but its service could not be disabled"
  rm "nodes/$1"
}

# install_package N FILE: installs a package on node N. A running node keeps its version until it is restarted.
install_package() {
  on "$1" 'cat >/var/cache/pushrail.deb
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --allow-downgrades -o Dpkg::Options::=--force-confold \
      -o Dpkg::Use-Pty=0 /var/cache/pushrail.deb
    rm /var/cache/pushrail.deb' <"$2"
}

# configure N: copies the configuration, certificate and keys to node N. An invalid configuration is not installed.
configure() {
  local files=(credential-keys certs/ca.crt "certs/node-$1".{crt,key})
  [ ! -e first-key ] || files+=(first-key)
  [ -e "certs/node-$1.crt" ] || pushrail certs --out certs --node "$1=$(host "$1")" >/dev/null
  tar -ch --owner pushrail --group pushrail --mode 600 --transform "s|certs/||;s|node-$1|node|" "${files[@]}" |
    on "$1" 'tar -xm -C /etc/pushrail/secrets'
  on "$1" "cd /etc/pushrail; install -m 640 -g pushrail /dev/null new.toml; cat >new.toml
    pushrail config check --config new.toml --node-id $1; mv new.toml node.toml" <node.toml
}

start() { on "$1" 'systemctl enable --now pushrail'; }
readiness() { curl -sS --fail-with-body --max-time 5 --cacert certs/ca.crt "https://$(host "$1"):7402/readyz" 2>&1; }

# wait_ready N…: waits until these nodes are ready. While a node is not ready, prints the reason.
wait_ready() {
  local n why before=
  for n; do
    until why=$(readiness "$n"); do
      why=${why##*$'\n'}
      [ "${why//[0-9]/}" = "$before" ] || echo "waiting for node $n: $why" >&2
      before=${why//[0-9]/}
      sleep 0.5
    done
  done
}

# others_ready N: exits unless all other nodes are ready, healthy and connected to each other, so that node N can be
# stopped safely. Node N itself may be broken.
others_ready() {
  local n why
  [ "$(nodes)" != "$1" ] || return 0
  for n in $(nodes); do
    [ "$n" != "$1" ] || continue
    # Allow time for an election.
    for _ in {1..6}; do
      why=$(readiness "$n") && continue 2
      sleep 0.5
    done
    echo "$why" >&2
    stop "node $n is not ready, so it is not safe to stop node $1"
  done
  # Allow time for the nodes to report to a new leader.
  local deadline=$((SECONDS + 10))
  until why=$(pushrail doctor --before-stopping "$1" 2>&1); do
    [ $SECONDS -lt $deadline ] || { echo "$why" >&2; stop "it is not safe to stop node $1"; }
    sleep 0.5
  done
  grep -A1 '^warning: ' <<<"$why" >&2 || true
}

# Exits if any node is ready, because that means that a majority is running.
no_majority() {
  local n
  for n in $(nodes); do
    ! readiness "$n" >/dev/null || stop "node $n is ready, so the cluster has a majority"
  done
}

# restart N: restarts node N if that is safe, and waits until it is ready again.
restart() {
  others_ready "$1"
  on "$1" 'systemctl restart pushrail'
  wait_ready "$1"
}

# Copies the configuration and the keys to all nodes, and restarts the nodes one at a time.
roll_out() {
  local n
  for n in $(nodes); do configure "$n"; start "$n"; done
  for n in $(nodes); do restart "$n"; done
}

# put_aside N: stops a node and renames its data directory, if it has one.
put_aside() {
  on "$1" 'systemctl stop pushrail; cd /var/lib/pushrail; [ ! -e data ] || mv -vT data "aside-$(date +%FT%T)"'
}

# empty_node N: stops a node and deletes its data, if the node is not ready and the other nodes work without it.
empty_node() {
  [ "$(nodes | wc -l)" -ge 3 ] || stop "the other nodes are not a majority, so node $1 must keep its data"
  ! readiness "$1" >/dev/null || stop "node $1 is ready, so it does not need a snapshot"
  others_ready "$1"
  on "$1" 'systemctl stop pushrail'
  # Only a majority can confirm this read.
  pushrail tenants list --consistency linearizable >/dev/null
  # Rename first, so that an interrupted run cannot leave a partial data directory.
  on "$1" 'cd /var/lib/pushrail; rm -rf deleted; [ ! -e data ] || mv -T data deleted; rm -rf deleted'
}

# restore N FROM TO: restores the directory FROM into the directory TO, as a new cluster of only node N. Both
# directories are in /var/lib/pushrail on node N.
restore() {
  on "$1" "cd /var/lib/pushrail; runuser -u pushrail -- pushrail cluster restore --from $2 --data-dir $3 \
    --member $(member "$1") --keys-file /etc/pushrail/secrets/credential-keys"
}

# create_key NAME ROLE: creates an API key, and writes its secret to NAME.key.
create_key() { pushrail keys create "$1" --role "$2" -o json | sed -n 's/.*"secret": *"\([^"]*\)".*/\1/p' >"$1.key"; }

# Prints the name of the file with the API key for backups. The role `backup` does not exist before data format 3.
backup_key() { [ -s backup.key ] && echo backup.key || echo admin.key; }

# send_first_key N: copies the bootstrap key to node N, which accepts it without a restart.
send_first_key() { on "$1" 'install -m 600 -o pushrail /dev/stdin /etc/pushrail/secrets/first-key' <first-key; }

# delete_first_key [N…]: checks that admin.key works, and then deletes the bootstrap key here and on these nodes. The
# default is all nodes.
delete_first_key() {
  local n
  pushrail keys list --api-key-file admin.key
  for n in ${*:-$(nodes)}; do on "$n" 'rm -f /etc/pushrail/secrets/first-key'; done
  rm -f first-key
}

# Revokes all keys with the role admin. Repeats until there is none, because such a key can create another at any time.
revoke_admin_keys() {
  local keys key
  while true; do
    keys=$(pushrail keys list --all --consistency linearizable | awk '$2 == "admin" { print $1 }')
    [ -n "$keys" ] || return 0
    # Exit code 3 means that the key has been revoked in the meantime.
    for key in $keys; do pushrail keys revoke --yes -- "$key" || [ $? = 3 ]; done
  done
}

# These functions print lines of the key ring: a new key, and the current keys without comments.
new_encryption_key() { echo "key-$(date +%Y%m%d%H%M%S):$(openssl rand -base64 32)"; }
encryption_keys() { grep -v '^[[:space:]]*\(#\|$\)' credential-keys; }

# Waits until no node has data that is encrypted with any key other than the first one in its key ring.
wait_reencrypted() {
  local n before=
  for n in $(nodes); do
    until [ "$(metrics "$n" | grep -cE '^pushrail_credentials\{state="(retiring|locked)"\} 0$')" = 2 ]; do
      [ "$n" = "$before" ] || echo "waiting for node $n to report no retiring or locked credentials" >&2
      before=$n
      sleep 1
    done
  done
}

# metrics N: prints the metrics of node N. The API key is not passed as an argument, which other users could see.
metrics() {
  sed 's/^/authorization: Bearer /' admin.key |
    curl -sSf --max-time 5 --cacert certs/ca.crt --header @- "https://$(host "$1"):7402/metrics"
}

# show_metrics PATTERN: prints the matching metrics of each node, unless they are 0. This works without a leader.
show_metrics() {
  local n
  for n in $(nodes); do
    echo "node $n"
    metrics "$n" | sed -nE "/ 0$/d; /^pushrail_($1)/s/^/  /p" || true
  done
}

[ -d nodes ] || stop "$PWD is not a cluster directory"
