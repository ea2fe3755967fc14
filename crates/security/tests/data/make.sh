#!/usr/bin/env bash
# Makes the stores of this directory again, with keytool of Java 17 and OpenSSL 3. They are valid for a hundred years.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12 ./*.pem
days=36500
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca-key.pem -out ca.pem -days $days -subj "/CN=Test CA" 2>/dev/null
# With extensions, and without any: OpenSSL then writes X.509 version 1.
openssl req -newkey rsa:2048 -nodes -keyout key.pem -out request.pem -subj "/C=DE/O=Ottla/OU=Brokers/CN=localhost" 2>/dev/null
sign() { openssl x509 -req -in request.pem -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days $days "$@" 2>/dev/null; }
sign -out broker.pem -extfile <(echo "subjectAltName=DNS:localhost,IP:127.0.0.1")
sign -out version1.pem
openssl pkcs8 -topk8 -in key.pem -out encrypted-key.pem -passout pass:key-secret
# Stores of OpenSSL, today's and those of version 1.
openssl pkcs12 -export -inkey key.pem -in broker.pem -certfile ca.pem -name broker -passout pass:store-secret -out openssl.p12
openssl pkcs12 -export -legacy -inkey key.pem -in broker.pem -certfile ca.pem -name broker -passout pass:store-secret -out legacy.p12
# Stores of keytool: a chain in both formats, and certificates that are only trusted.
for store in JKS:jks PKCS12:p12; do
  type=${store%:*} name=${store#*:}
  keytool -importkeystore -noprompt -srckeystore openssl.p12 -srcstoretype PKCS12 -srcstorepass store-secret \
    -destkeystore "keytool.$name" -deststoretype $type -deststorepass store-secret -destkeypass store-secret 2>/dev/null
  keytool -importcert -noprompt -alias ca -file ca.pem -keystore "trust.$name" -storetype $type -storepass store-secret 2>/dev/null
done
# A key with a password of its own, and a certificate that signs itself, as in many tutorials.
keytool -genkeypair -alias self -keyalg EC -dname "CN=localhost, OU=Self" -validity $days -keystore self.jks -storetype JKS \
  -storepass store-secret -keypass key-secret 2>/dev/null
keytool -exportcert -rfc -alias self -keystore self.jks -storepass store-secret -file self.pem 2>/dev/null
rm -f request.pem ca.srl ca-key.pem
# Weak algorithms: a certificate for key.pem, followed by its authority.
for weak in sha1:2048:sha1 md5:2048:md5 rsa1024:1024:sha256; do
  IFS=: read -r name bits digest <<<"$weak"
  openssl req -x509 -newkey "rsa:$bits" -nodes -keyout weak-key.pem -out weak.pem -days $days -subj "/CN=Weak CA" 2>/dev/null
  openssl req -new -key key.pem -subj "/CN=$name" |
    openssl x509 -req "-$digest" -CA weak.pem -CAkey weak-key.pem -days $days 2>/dev/null | cat - weak.pem >"$name.pem"
done
rm weak.pem weak-key.pem
