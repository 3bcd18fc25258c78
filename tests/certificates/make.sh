#!/bin/sh
# Makes the certificates and stores that the tests use, with Java's keytool (17 or newer), Maven and OpenSSL 3. They are valid for
# a hundred years, and all passwords are "secret". Run it only to add a store: it replaces all of them.
set -e
cd "$(dirname "$0")"
rm -f -- *.pem *.p12 *.jks
days=36500 password=secret

# authority NAME: a certificate authority.
authority() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days $days -subj "/CN=$1" \
        -keyout "$1.key" -out "$1.pem" 2>/dev/null
}

# issue NAME SUBJECT AUTHORITY EXTENSION: NAME.pem, with the private key, the certificate and that of the authority.
issue() {
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "$2" -keyout "$1.key" -out "$1.csr" 2>/dev/null
    printf '%s\n' "$4" >"$1.extensions"
    openssl x509 -req -in "$1.csr" -CA "$3.pem" -CAkey "$3.key" -CAcreateserial -days $days \
        -extfile "$1.extensions" -out "$1.crt" 2>/dev/null
    cat "$1.key" "$1.crt" "$3.pem" >"$1.pem"
}

# store TYPE FILE NAME: a keystore with the key of NAME, written by keytool.
store() {
    keytool $legacy -importkeystore -noprompt -srcstoretype PKCS12 -srckeystore "$3.openssl.p12" -srcstorepass $password \
        -deststoretype "$1" -destkeystore "$2" -deststorepass $password -destkeypass $password 2>/dev/null
}

# trust TYPE FILE: a truststore with the authority.
trust() {
    keytool $legacy -importcert -noprompt -alias authority -file authority.pem \
        -storetype "$1" -keystore "$2" -storepass $password 2>/dev/null
}

authority authority
authority stranger
names='subjectAltName = DNS:localhost, IP:127.0.0.1'
issue node '/O=Example/CN=node' authority "$names"
issue renewed '/O=Example/CN=node' authority "$names"
issue elsewhere '/O=Example/CN=node' authority 'subjectAltName = DNS:elsewhere.example'
issue unnamed '/O=Example/CN=localhost' authority 'basicConstraints = CA:false'
issue admin '/C=DE/O=Example, Inc./OU=Ops/CN=admin' authority 'extendedKeyUsage = clientAuth'
issue foreign '/O=Example/CN=node' stranger "$names"

for name in node renewed foreign admin; do
    openssl pkcs12 -export -in $name.pem -name $name -passout pass:$password -out $name.openssl.p12
done
openssl pkcs12 -export -legacy -in node.pem -name node -passout pass:$password -out node.openssl-legacy.p12
legacy=
for name in node renewed admin; do
    store PKCS12 $name.p12 $name
    store JKS $name.jks $name
done
trust PKCS12 trust.p12
trust JKS trust.jks
legacy=-J-Dkeystore.pkcs12.legacy
store PKCS12 node.legacy.p12 node
trust PKCS12 trust.legacy.p12
# Without a password, like the store of authorities that Java brings along since version 18.
legacy='-J-Dkeystore.pkcs12.macAlgorithm=NONE -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE'
trust PKCS12 trust.open.p12

# As Kafka's documentation makes one: the key stays in the store, which gets the authority and the signed certificate.
legacy=
in_store='-keystore node.keytool.p12 -storepass secret -noprompt'
keytool $in_store -genkeypair -alias node -keyalg EC -groupname secp256r1 -validity $days -dname 'CN=node, O=Example' 2>/dev/null
keytool $in_store -certreq -alias node 2>/dev/null |
    openssl x509 -req -CA authority.pem -CAkey authority.key -days $days -extfile node.extensions -out keytool.crt 2>/dev/null
keytool $in_store -importcert -alias authority -file authority.pem 2>/dev/null
keytool $in_store -importcert -alias node -file keytool.crt 2>/dev/null

# In BER, as Bouncy Castle writes it.
mvn -q dependency:copy -Dartifact=org.bouncycastle:bcprov-jdk18on:1.78.1 -DoutputDirectory=.
keytool -importkeystore -noprompt -srckeystore node.p12 -srcstorepass $password -destkeystore node.ber.p12 \
    -deststoretype PKCS12 -deststorepass $password -destprovidername BC -providerpath bcprov-*.jar \
    -providerclass org.bouncycastle.jce.provider.BouncyCastleProvider 2>/dev/null

# Encrypted keys. Java before 19 reads only the second kind.
for kind in '-v2 aes-256-cbc' '-v1 PBE-SHA1-3DES'; do
    openssl pkcs8 -topk8 $kind -in node.key -passout pass:$password >"node.${kind#-v? }.pem"
    cat node.crt >>"node.${kind#-v? }.pem"
done

# Encrypted without a MAC, and with one iteration, so that a test can try thousands of wrong passwords.
openssl pkcs12 -export -nokeys -in authority.pem -passout pass:$password -iter 1 -nomac -certpbe AES-256-CBC -out trust.weak.p12
openssl pkcs8 -topk8 -iter 1 -in node.key -passout pass:$password | cat - node.crt >node.weak.pem

rm -f -- *.key *.csr *.crt *.srl *.extensions *.jar renewed.openssl.p12 admin.openssl.p12
