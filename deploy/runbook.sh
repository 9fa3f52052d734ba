# The steps that runbook.md repeats. Sourced by bash, in a cluster's folder.
set -euo pipefail
shopt -s inherit_errexit
umask 077

stop() {
  echo "stopped: $*" >&2
  exit 1
}

# The file nodes/N has the host of node N.
nodes() { ls -v nodes; }
host() { cat "nodes/$1" 2>/dev/null || stop "this folder knows no node $1"; }
member() { echo "$1=$(host "$1"):7401,$(host "$1"):7400,$(host "$1"):7402"; }

# on_host HOST COMMAND, on N COMMAND: run a command there as root, through sudo where the login is another user.
on_host() {
  local quote="'\\''"
  ssh -o ConnectTimeout=10 "$1" "cd / && \$([ \$(id -u) = 0 ] || echo sudo) bash -ec '${2//\'/"$quote"}'"
}
on() { host "$1" >/dev/null && on_host "$(host "$1")" "$2"; }

# The command line, for this folder's cluster whatever the environment says. Uses first-key while there is one.
pushrail() {
  local key=admin.key
  [ ! -e first-key ] || key=first-key
  env -u PUSHRAIL_API_KEY -u PUSHRAIL_PROFILE PUSHRAIL_API_KEY_FILE=$key PUSHRAIL_CA_FILE=certs/ca.crt \
    PUSHRAIL_SERVER="$(sed 's|.*|https://&:7400|' nodes/* | paste -sd ,)" pushrail "$@"
}

# prepare N HOST: makes HOST node N, with package, configuration, certificate and keys. Does not start it.
prepare() {
  local found
  [[ $1 =~ ^[1-9][0-9]*$ ]] || stop "'$1' is no number of a node"
  [ ! -e "certs/node-$1.crt" ] || grep -sqxF "$2" "nodes/$1" || stop "the number $1 is used; take a new one"
  found=$(on_host "$2" '[ ! -e /var/lib/pushrail/data ] || cat /etc/pushrail/secrets/node.crt')
  [ -z "$found" ] || [ "$found" = "$(cat "certs/node-$1.crt" 2>/dev/null)" ] || stop "$2 has the data of another node"
  echo "$2" >"nodes/$1"
  install_package "$1" pushrail.deb
  on "$1" "echo PUSHRAIL_NODE_ID=$1 >/etc/pushrail/environment"
  configure "$1"
}

# install_package N FILE: a running node keeps its version until it is restarted.
install_package() {
  on "$1" 'cat >/var/cache/pushrail.deb
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --allow-downgrades -o Dpkg::Options::=--force-confold \
      -o Dpkg::Use-Pty=0 /var/cache/pushrail.deb
    rm /var/cache/pushrail.deb' <"$2"
}

# configure N: sends this folder's configuration, certificate and keys. A configuration with a mistake is not installed.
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

# wait_ready N…: waits until these nodes are ready, and says why they are not.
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

# others_ready N: stops unless all other nodes are ready, so that the cluster can do without node N.
others_ready() {
  local n
  for n in $(nodes); do
    [ "$n" != "$1" ] || continue
    # An election takes a moment.
    for _ in {1..6}; do
      readiness "$n" >/dev/null && continue 2
      sleep 0.5
    done
    stop "node $n is not ready, so the cluster needs node $1"
  done
}

# Stops if a node is ready: then a majority runs.
no_majority() {
  local n
  for n in $(nodes); do
    ! readiness "$n" >/dev/null || stop "node $n is ready, so the cluster has a majority"
  done
}

# restart N: restarts a node that the cluster can do without, and waits for it.
restart() {
  others_ready "$1"
  on "$1" 'systemctl restart pushrail'
  wait_ready "$1"
}

# put_aside N: stops a node and renames its data directory, if it has one.
put_aside() {
  on "$1" 'systemctl stop pushrail; cd /var/lib/pushrail; [ ! -e data ] || mv -vT data "aside-$(date +%FT%T)"'
}

# restore N FROM TO: makes the data of a new cluster of node N alone. Both directories are in /var/lib/pushrail.
restore() {
  on "$1" "cd /var/lib/pushrail; runuser -u pushrail -- pushrail cluster restore --from $2 --data-dir $3 \
    --member $(member "$1") --keys-file /etc/pushrail/secrets/credential-keys"
}

# create_key NAME ROLE: makes an API key, and writes its secret to NAME.key.
create_key() { pushrail keys create "$1" --role "$2" -o json | sed -n 's/.*"secret": *"\([^"]*\)".*/\1/p' >"$1.key"; }

# Deletes the first key everywhere, once admin.key is seen to work.
delete_first_key() {
  local n
  pushrail keys list --api-key-file admin.key
  for n in $(nodes); do on "$n" 'rm -f /etc/pushrail/secrets/first-key'; done
  rm -f first-key
}

[ -d nodes ] || stop "$PWD is not the folder of a cluster"
