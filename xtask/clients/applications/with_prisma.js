// Prisma: migrations that it writes itself, what it reads from a schema, and its client.
// Its schema engine runs as WebAssembly, since the native one is in no package registry.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const { PrismaPg } = require('@prisma/adapter-pg');
const { bindMigrationAwareSqlAdapterFactory } = require('@prisma/driver-adapter-utils');
const { Result, types } = require('pg');
const { settings } = require('./shared.js');

const { host, port, user, database } = settings();
const url = `postgresql://${user}@${host}:${port}/${database}`;
const folder = path.join(__dirname, 'prisma');
const schemaFile = path.join(folder, 'schema.prisma');

const FIRST = `
generator client {
  provider        = "prisma-client-js"
  previewFeatures = ["relationJoins"]
}
datasource db {
  provider = "postgresql"
}
enum Role {
  ADMIN
  GUEST
}
model User {
  id    Int      @id @default(autoincrement())
  name  String   @unique
  role  Role     @default(GUEST)
  tags  String[]
  data  Json?
  posts Post[]
}
model Post {
  id       String   @id @default(uuid()) @db.Uuid
  title    String   @db.VarChar(200)
  at       DateTime @default(now())
  price    Decimal? @db.Decimal(10, 2)
  author   User     @relation(fields: [authorId], references: [id], onDelete: Cascade)
  authorId Int
  labels   Label[]
  @@index([authorId, at(sort: Desc)])
}
model Label {
  name  String @id
  posts Post[]
}
`;
const SECOND = FIRST.replace('  GUEST\n', '  GUEST\n  EDITOR\n')
  .replace('  data  Json?', '  data  Json?\n  mail  String?  @unique\n  size  BigInt   @default(7)')
  .replace('VarChar(200)', 'Text') + `
model Note {
  post Int
  line Int
  text Bytes?
  @@id([post, line])
  @@map("notes")
}
`;

// The adapter lacks the catalog's type "char", also with PostgreSQL.
const { addFields } = Result.prototype;
Result.prototype.addFields = function (fields) {
  const { CHAR, TEXT } = types.builtins;
  const asText = (field) => (field.dataTypeID === CHAR ? { ...field, dataTypeID: TEXT } : field);
  addFields.call(this, fields.map(asText));
};

const filters = { externalTables: [], externalEnums: [] };
const files = (content) => [{ path: schemaFile, content }];

/// Writes the migration from the database's schema to this one, and runs it.
async function migrate(engine, earlier, name, schema) {
  const from = { tag: 'schemaDatasource', files: files(schema), configDir: folder };
  const to = { tag: 'schemaDatamodel', files: files(schema) };
  const diff = () => engine.diff({ from, to, script: true, exitCode: true, filters });
  const content = { tag: 'ok', value: (await diff()).stdout };
  earlier.push({ path: name, migrationFile: { path: 'migration.sql', content } });
  const migrationsList = { baseDir: folder, shadowDbInitScript: '', migrationDirectories: earlier,
    lockfile: { path: 'migration_lock.toml', content: 'provider = "postgresql"' } };
  const { appliedMigrationNames } = await engine.applyMigrations({ migrationsList, filters });
  assert.deepEqual(appliedMigrationNames, [name]);
  const left = await diff();
  assert.equal(left.exitCode, 0, left.stdout);
}

async function modelsInDatabase(engine) {
  const { schema } = await engine.introspect({ baseDirectoryPath: folder, force: false,
    schema: { files: files(SECOND) }, compositeTypeDepth: -1, namespaces: null });
  return schema.files[0].content.match(/^(model|enum) \w+/gm).sort();
}

function generateClient(schema) {
  fs.mkdirSync(folder, { recursive: true });
  fs.writeFileSync(schemaFile, schema);
  const program = path.join(__dirname, 'node_modules/prisma/build/index.js');
  // With any file in its place, the command does not download the native engine.
  execFileSync('node', [program, 'generate'], { cwd: __dirname,
    env: { ...process.env, PRISMA_SCHEMA_ENGINE_BINARY: '/bin/false' } });
}

async function use(db) {
  const ada = await db.user.create({ data: { name: 'ada', role: 'ADMIN', tags: ['a', 'b'],
    data: { x: { y: 1 } }, posts: { create: [
      { title: 'First', price: '12.50', labels: { create: [{ name: 'new' }, { name: 'old' }] } },
      { title: 'Second', price: '7.25', labels: { connect: { name: 'new' } } }] } } });
  const many = [...Array(50).keys()].map((number) => ({ name: `user ${number}`, size: number }));
  assert.equal((await db.user.createMany({ data: many })).count, 50);
  const again = await db.user.createMany({ data: [{ name: 'ada' }, { name: 'eve' }],
    skipDuplicates: true });
  assert.equal(again.count, 1);
  await db.user.upsert({ where: { name: 'eve' }, update: { mail: 'eve@example.org' },
    create: { name: 'eve' } });
  await assert.rejects(db.user.create({ data: { name: 'ada' } }), { code: 'P2002' });

  for (const relationLoadStrategy of ['join', 'query']) {
    const found = await db.user.findUnique({ relationLoadStrategy, where: { id: ada.id },
      include: { posts: { orderBy: { title: 'desc' }, include: { labels: true } } } });
    assert.deepEqual(found.posts.map((post) => post.labels.length), [1, 2]);
    assert.equal(String(found.posts[1].price), '12.5');
  }
  assert.equal(await db.user.count({ where: { data: { path: ['x', 'y'], equals: 1 } } }), 1);
  assert.equal(await db.user.count({ where: { tags: { has: 'a' }, posts: { some: {} } } }), 1);
  const named = { contains: 'USER', mode: 'insensitive' };
  assert.equal(await db.user.count({ where: { name: named } }), 50);
  const groups = await db.user.groupBy({ by: ['role'], _count: true, _sum: { size: true },
    orderBy: { role: 'asc' } });
  assert.deepEqual(groups.map((group) => group._count), [1, 51]);

  await db.$transaction(async (inner) => {
    await inner.post.updateMany({ where: { authorId: ada.id }, data: { price: { increment: 1 } } });
    const { _sum } = await inner.post.aggregate({ _sum: { price: true } });
    assert.equal(String(_sum.price), '21.75');
  }, { isolationLevel: 'Serializable' });
  const [{ count }] = await db.$queryRaw`select count(*) from "User" where size > ${40}`;
  assert.equal(count, 9n);
  await db.note.create({ data: { post: 1, line: 1, text: Buffer.from([0, 255]) } });
  assert.deepEqual([...(await db.note.findFirst()).text], [0, 255]);
  await db.user.delete({ where: { id: ada.id } });
  assert.equal(await db.post.count(), 0);
}

async function main() {
  const { SchemaEngine } = await import('@prisma/schema-engine-wasm');
  const adapter = bindMigrationAwareSqlAdapterFactory(new PrismaPg({ connectionString: url }));
  const engine = await SchemaEngine.new({ datamodels: [[schemaFile, FIRST]] }, () => {}, adapter);
  const migrations = [];
  await migrate(engine, migrations, '1_first', FIRST);
  await migrate(engine, migrations, '2_second', SECOND);
  assert.deepEqual(await modelsInDatabase(engine),
    ['enum Role', 'model Label', 'model Note', 'model Post', 'model User']);

  generateClient(SECOND);
  const { PrismaClient } = require('@prisma/client');
  const db = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
  await use(db);
  await db.$disconnect();
  // The engine never closes its connections.
  process.exit(0);
}

main();
