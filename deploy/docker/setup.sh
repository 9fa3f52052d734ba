# The service `setup` of compose.yaml: generates any missing certificates and keys, and copies them for each node.
set -eu
umask 077
mkdir -p /secrets/authority
cd /secrets/authority
[ -s first-key ] || head -c 33 /dev/urandom | base64 >first-key
[ -s credential-keys ] || echo "key-$(date +%Y%m%d%H%M):$(head -c 32 /dev/urandom | base64)" >credential-keys
for n in 1 2 3; do
  [ -s "node-$n.crt" ] || pushrail certs --out . --node "$n=node-$n,localhost,127.0.0.1" >/dev/null
  install -d -m 700 -o pushrail "../node-$n"
  install -C -m 600 -o pushrail ca.crt first-key credential-keys "../node-$n"
  install -C -m 600 -o pushrail "node-$n.crt" "../node-$n/node.crt"
  install -C -m 600 -o pushrail "node-$n.key" "../node-$n/node.key"
done
install -m 644 ca.crt ..
install -d -m 700 -o pushrail /backups
chown -R pushrail /backups
