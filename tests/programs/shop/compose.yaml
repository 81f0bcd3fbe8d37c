name: shop
services:
  db:
    image: postgres
    environment: { POSTGRES_PASSWORD: "${PASSWORD:-secret}" }
    volumes: [data:/var/lib/postgresql/data, ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro]
    healthcheck: { test: "pg_isready -h 127.0.0.1 -U $${POSTGRES_USER:-postgres}", interval: 5s }
    restart: always
  api:
    build: .
    command: sh -c 'python3 shop.py'
    environment: ["DATABASE_URL=postgres://postgres:${PASSWORD:-secret}@db", BUG]
    depends_on: { db: { condition: service_healthy } }
    ports: ["8080:80"]
    restart: always
volumes:
  data:
